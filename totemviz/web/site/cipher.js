// Gives recording/packets/crypto.py an AES-CBC implementation, because the cryptography package isn't bundled.
import { cbc } from "./aes.js";

export function installCipher(python) {
    python.pyimport("totemviz.recording.packets.crypto").create_decryptor = key => {
        const cipher = cbc(key.toJs(), new Uint8Array(16), { disablePadding: true });
        return blocks => python.toPy(cipher.decrypt(blocks.toJs())).tobytes();
    };
}
