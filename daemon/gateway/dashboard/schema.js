// Prints the bodies of the REST interface as TypeScript, so that a field which the nodes drop fails the type check.
import { readFileSync } from "node:fs";

function typeOf(schema) {
    if (schema.$ref) return schema.$ref.split("/").at(-1);
    if (schema.enum) return schema.enum.map((word) => JSON.stringify(word)).join(" | ");
    if (schema.oneOf ?? schema.anyOf) return (schema.oneOf ?? schema.anyOf).map(typeOf).join(" | ");
    if (Array.isArray(schema.type)) return schema.type.map((type) => typeOf({ ...schema, type })).join(" | ");
    if (schema.type === "array") return `(${typeOf(schema.items ?? {})})[]`;
    if (schema.type === "integer") return "number";
    if (schema.type !== "object") return schema.type ?? "unknown";
    if (!schema.properties) return `Record<string, ${typeOf(schema.additionalProperties ?? {})}>`;
    const fields = Object.entries(schema.properties).map(
        ([name, field]) => `"${name}"${schema.required?.includes(name) ? "" : "?"}: ${typeOf(field)}`,
    );
    return `{ ${fields.join("; ")} }`;
}

const { schemas } = JSON.parse(readFileSync(process.argv[2], "utf8")).components;
for (const [name, schema] of Object.entries(schemas)) console.log(`export type ${name} = ${typeOf(schema)};`);
