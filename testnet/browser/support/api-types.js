// Generates the console's types from the OpenAPI document of a running peer.
//
// With SHOAL_UPDATE_DOCS set, it rewrites schemas.d.ts. Otherwise it fails if that file is outdated.

import { readFile, writeFile } from "node:fs/promises";
import openapiTS, { astToString } from "openapi-typescript";
import { format, resolveConfig } from "prettier";
import { withClusters } from "./network.js";

const API = new URL("../../../node/console/api/", import.meta.url);
const TARGET = new URL("schemas.d.ts", API);
const HEADER =
  "// Generated from /openapi.json by testnet/browser/support/api-types.js. Do not edit.\n\n";

/** Returns the schemas with these names, and those that they refer to. */
function reachable(schemas, names) {
  const found = new Set(names);
  for (const name of found) {
    if (!schemas[name]) throw new Error(`types.d.ts uses the schema ${name}, which the API lacks`);
    const references = JSON.stringify(schemas[name]).matchAll(/#\/components\/schemas\/(\w+)/g);
    for (const [, other] of references) found.add(other);
  }
  return Object.fromEntries([...found].sort().map((name) => [name, schemas[name]]));
}

await withClusters([1], 0, async ([cluster]) => {
  const headers = { Authorization: `Bearer ${cluster.token}` };
  const document = await (await fetch(`${cluster.url}/openapi.json`, { headers })).json();
  const uses = (await readFile(new URL("types.d.ts", API), "utf8")).matchAll(/Schema<\s*"(\w+)"/g);
  const schemas = reachable(
    document.components.schemas,
    [...uses].map(([, name]) => name),
  );
  const ast = await openapiTS(
    { ...document, paths: {}, components: { schemas } },
    { defaultNonNullable: false },
  );
  const components = ast.filter(({ name }) => name?.escapedText === "components");
  const code = astToString(components, { formatOptions: { removeComments: true } });
  const options = await resolveConfig(new URL(import.meta.url));
  const text = await format(HEADER + code, { ...options, parser: "typescript" });
  if (process.env.SHOAL_UPDATE_DOCS) {
    await writeFile(TARGET, text);
  } else if (text !== (await readFile(TARGET, "utf8"))) {
    throw new Error("schemas.d.ts is outdated; run this again with SHOAL_UPDATE_DOCS=1");
  }
});
