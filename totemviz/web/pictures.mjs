// Makes PNGs of SVGs, without a browser: node pictures.mjs RUNTIME FONTS FOLDER. In the folder each .png is still an SVG.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { pathToFileURL } from "node:url";

const [runtime, fonts, folder] = process.argv.slice(2);
const { initWasm, Resvg } = await import(pathToFileURL(`${runtime}/index.mjs`));
await initWasm(readFileSync(`${runtime}/index_bg.wasm`));
const fontBuffers = ["regular", "bold"].map(name => new Uint8Array(readFileSync(`${fonts}/${name}.woff2`)));
const font = { fontBuffers, defaultFontFamily: "totemviz" };
for (const name of readdirSync(folder)) {
    const picture = new Resvg(readFileSync(`${folder}/${name}`, "utf8"), { font, fitTo: { mode: "width", value: 1200 } });
    writeFileSync(`${folder}/${name}`, picture.render().asPng());
}
