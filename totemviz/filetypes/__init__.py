"""The types of files that users pass to totemviz.

`detection` recognizes a file by its content. Every loader uses it to name a file of the wrong type, usually through
`small_text`. `conf_text` recognizes a damaged corosync.conf, and `encodings` refuses text in another encoding.
"""
