"""Packet capture decoding, from pcap records down to the decrypted knet payload."""
