/** Controls whose state is a parameter of the address. */
import { go, hrefWith, route } from "../state/route";

/** One of several values, by their labels; the empty value is the parameter's absence. */
export function Tabs({ name, options }: { name: string; options: [value: string, label: string][] }) {
    const chosen = route.value.query[name] ?? "";
    return (
        <div class="tabs" role="group" aria-label={name}>
            {options.map(([value, label]) => (
                <a key={value} href={hrefWith({ [name]: value })} aria-current={value === chosen || undefined}>
                    {label}
                </a>
            ))}
        </div>
    );
}

interface Filter {
    name: string;
    label: string;
    suggestions?: string[];
    placeholder?: string;
    isWide?: boolean;
}

export function Filters({ filters }: { filters: Filter[] }) {
    const { query } = route.value;
    const submit = (event: SubmitEvent) => {
        event.preventDefault();
        const data = new FormData(event.target as HTMLFormElement);
        go(hrefWith(Object.fromEntries(filters.map(({ name }) => [name, (data.get(name) as string).trim()]))));
    };
    return (
        <form class="filters" onSubmit={submit}>
            {filters.map(({ name, label, suggestions, placeholder, isWide }) => (
                <label key={`${name}=${query[name] ?? ""}`} class={isWide ? "wide" : undefined}>
                    {label}
                    <input
                        name={name}
                        defaultValue={query[name]}
                        placeholder={placeholder}
                        list={`${name}-values`}
                        autoComplete="off"
                        autocapitalize="off"
                        spellcheck={false}
                    />
                    <datalist id={`${name}-values`}>
                        {suggestions?.map((value) => (
                            <option key={value} value={value} />
                        ))}
                    </datalist>
                </label>
            ))}
            <button>Search</button>
        </form>
    );
}
