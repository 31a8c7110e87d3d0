/** Schemas of any library that speaks Standard Schema, such as zod, valibot and arktype. */

/** A schema, as https://standardschema.dev has it. */
export interface Schema<Input = unknown, Output = Input> {
    readonly "~standard": {
        readonly version: 1;
        readonly vendor: string;
        readonly types?: { readonly input: Input; readonly output: Output } | undefined;
        readonly validate: (value: unknown) => Checked<Output> | Promise<Checked<Output>>;
    };
}

type Checked<Output> = { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

interface Issue {
    readonly message: string;
    readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** What may be handed to a schema. */
export type InputOf<S extends Schema> = NonNullable<S["~standard"]["types"]>["input"];
/** What a schema makes of it. */
export type OutputOf<S extends Schema> = NonNullable<S["~standard"]["types"]>["output"];

/** The value as the schema gives it, or an error that says what does not fit. */
export function checked(
    schema: Schema | undefined,
    value: unknown,
    what: string,
    Misfit: new (message: string) => Error,
): unknown {
    if (schema === undefined) return value;
    const result = schema["~standard"].validate(value);
    if (result instanceof Promise) throw new TypeError(`${what} has a schema that is asynchronous`);
    if (result.issues === undefined) return result.value;
    const issues = result.issues.map(({ message, path = [] }) => {
        const keys = path.map((part) => String(typeof part === "object" ? part.key : part));
        return keys.length === 0 ? message : `${keys.join(".")}: ${message}`;
    });
    throw new Misfit(`${what} does not fit its schema: ${issues.join("; ")}`);
}

/** The schema as JSON Schema, for those who answer a question. A library that cannot write one gives none. */
export function jsonSchema(schema: object | undefined, libraryOptions: object = {}): unknown {
    if (schema === undefined || !("~standard" in schema)) return schema;
    const { jsonSchema: writer } = schema["~standard"] as { jsonSchema?: { input: (options: object) => unknown } };
    try {
        return writer?.input({ target: "draft-2020-12", libraryOptions });
    } catch {
        return undefined;
    }
}
