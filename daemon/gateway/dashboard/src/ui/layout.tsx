/** The parts that views are laid out with. */
import type { ComponentChildren as Children } from "preact";
import { useEffect } from "preact/hooks";
import { href } from "../state/route";
import type { Tone } from "./Badge";
import { Icon } from "./Icon";

interface PageProps {
    title: string;
    /** The list that this is one of. */
    parent?: string;
    badge?: Children;
    about?: Children;
    actions?: Children;
    children?: Children;
}

export function Page({ title, parent, badge, about, actions, children }: PageProps) {
    useEffect(() => {
        document.title = `${title} · Bravo`;
    }, [title]);
    return (
        <>
            <div class="page-head">
                <div>
                    {parent && (
                        <a class="crumb" href={href([parent.toLowerCase()])}>
                            {parent}
                        </a>
                    )}
                    <div class="title">
                        <h1>{title}</h1>
                        {badge}
                    </div>
                    {about && <p class="muted">{about}</p>}
                </div>
                <div class="actions">{actions}</div>
            </div>
            {children}
        </>
    );
}

export function Card(props: { title: string; note?: Children; actions?: Children; children: Children }) {
    return (
        <section class="card" aria-label={props.title}>
            <div class="card-head">
                <div>
                    <h2>{props.title}</h2>
                    {props.note && <p class="muted">{props.note}</p>}
                </div>
                {props.actions && <div class="actions">{props.actions}</div>}
            </div>
            {props.children}
        </section>
    );
}

/** Names with values; those without a value are left out. */
export function Facts({ facts }: { facts: Record<string, Children> }) {
    const given = Object.entries(facts).filter(([, value]) => value != null && value !== false && value !== "");
    return (
        <dl class="facts">
            {given.map(([name, value]) => (
                <div key={name}>
                    <dt>{name}</dt>
                    <dd>{value}</dd>
                </div>
            ))}
        </dl>
    );
}

/** A sentence that must be seen, with what can be done about it. */
export function Notice({ tone, actions, children }: { tone: Tone; actions?: Children; children: Children }) {
    return (
        <div class={`notice ${tone}`}>
            <Icon name={tone} />
            <p>{children}</p>
            {actions && <div class="actions">{actions}</div>}
        </div>
    );
}

export function Stat({ label, value, to, tone }: { label: string; value: string; to: string; tone?: Tone }) {
    return (
        <a class={`stat ${tone ?? ""}`} href={to}>
            <span>{label}</span> <strong>{value}</strong>
        </a>
    );
}

export function Empty({ children }: { children: Children }) {
    return <p class="empty">{children}</p>;
}
