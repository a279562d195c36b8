// Converts a picture of the terminal from SVG to PNG, because link previews can't show SVG.
// Usage: node rasterize.mjs TOOLS_DIR INPUT OUTPUT
import { readFileSync, writeFileSync } from "node:fs";
import { pathToFileURL } from "node:url";

const WIDTH_PX = 1200;

const [tools, input, output] = process.argv.slice(2);
const { initWasm, Resvg } = await import(pathToFileURL(`${tools}/@resvg/resvg-wasm/index.mjs`));
await initWasm(readFileSync(`${tools}/@resvg/resvg-wasm/index_bg.wasm`));
const fontBuffers = ["regular", "bold"].map(name => readFileSync(new URL(`site/${name}.woff2`, import.meta.url)));
const options = { font: { fontBuffers, monospaceFamily: "totemviz" }, fitTo: { mode: "width", value: WIDTH_PX } };
writeFileSync(output, new Resvg(readFileSync(input, "utf8"), options).render().asPng());
