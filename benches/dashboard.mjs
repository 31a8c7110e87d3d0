#!/usr/bin/env node
// Measures what the dashboard costs, at three nodes of `bravod dev`: the throughput of `bravo bench` in short turns with and
// without viewers, then how soon the overview is painted when the nodes hold many jobs. Viewers replay the requests that Chromium
// was seen to make under the same load, so that browsers do not take the processors.
//
//   BRAVO_BIN=target/release benches/dashboard.mjs [--jobs 1000000] [--viewers 10] [--rounds 40] [--seconds 2]
//
// Needs Chromium, and the tools that `daemon/gateway/dashboard/test.sh --build` installs.
import { execFile, execFileSync, spawn } from "node:child_process";
import { once, setMaxListeners } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs, promisify } from "node:util";

const DEFAULTS = { jobs: "1000000", viewers: "10", rounds: "40", seconds: "2", port: "17700" };
const options = Object.fromEntries(
    Object.entries(DEFAULTS).map(([name, value]) => [name, { type: "string", default: value }]),
);
const { jobs, viewers, rounds, seconds, port } = parseArgs({ options }).values;
/** A busy overview has made each of its requests once in this time. */
const CYCLE_MS = 30_000;
const SETTLE_MS = 8_000;
const TURN_MS = Number(seconds) * 1_000;

const target = resolve(process.env.CARGO_TARGET_DIR ?? fileURLToPath(new URL("../target", import.meta.url)));
const program = (name) => resolve(process.env.BRAVO_BIN ?? join(target, "release"), name);
const { chromium } = createRequire(join(target, "dashboard/package.json"))("@playwright/test");
const FIND_CHROMIUM = "command -v chromium || command -v chromium-headless-shell";
const urls = [0, 10, 20].map((step) => `http://127.0.0.1:${Number(port) + step}`);

function mean(values) {
    return values.reduce((sum, value) => sum + value, 0) / values.length;
}

function median(values) {
    const sorted = values.toSorted((a, b) => a - b);
    return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}

async function bench(...more) {
    const line = ["bench", "--server", urls.join(), "--output", "json", ...more.map(String)];
    return JSON.parse((await promisify(execFile)(program("bravo"), line)).stdout);
}

async function inBrowser(use) {
    const executablePath = execFileSync("sh", ["-c", FIND_CHROMIUM], { encoding: "utf8" }).trim();
    const browser = await chromium.launch({ executablePath });
    return use(browser).finally(() => browser.close());
}

/** The streams that an overview holds open on a busy cluster, and its other requests with their times in a cycle. */
async function record(browser) {
    const [page, streams, reads] = [await browser.newPage(), new Set(), []];
    const load = bench("--seconds", (SETTLE_MS + CYCLE_MS) / 1_000 + 5);
    let began = Infinity;
    page.on("response", (answer) => {
        const [path, at] = [answer.url().slice(urls[0].length), performance.now() - began];
        if (answer.headers()["content-type"] === "text/event-stream") streams.add(path);
        else if (at >= 0 && at < CYCLE_MS) reads.push({ at, path });
    });
    await page.goto(urls[0]);
    await sleep(SETTLE_MS);
    began = performance.now();
    await Promise.all([sleep(CYCLE_MS), load]);
    return { streams: [...streams], reads };
}

/** One viewer for one turn, which begins at `fromMs` of the viewer's cycle. Gives the statuses of its answers. */
async function replay({ streams, reads }, url, fromMs, signal) {
    setMaxListeners(Infinity, signal);
    const ask = async (path, delayMs) => {
        await sleep(delayMs, undefined, { signal });
        const answer = await fetch(url + path, { signal });
        await answer.body.pipeTo(new WritableStream()).catch(() => undefined);
        return answer.status;
    };
    const due = reads.map(({ at, path }) => ({ path, delayMs: (at + CYCLE_MS - (fromMs % CYCLE_MS)) % CYCLE_MS }));
    const asked = [
        ...streams.map((path) => ask(path, 0)),
        ...due.filter(({ delayMs }) => delayMs < TURN_MS).map(({ path, delayMs }) => ask(path, delayMs)),
    ];
    return (await Promise.allSettled(asked)).flatMap(
        ({ value, reason }) => value ?? (reason.name === "AbortError" ? [] : 0),
    );
}

/** Jobs a second that are finished while so many watch, and the statuses of the answers that they get. */
async function turn(seen, count, round) {
    const finished = async () => [
        (await (await fetch(`${urls[0]}/api/v1/queues/load`)).json()).succeeded_total,
        Date.now(),
    ];
    const [stop, [jobsBefore, began]] = [new AbortController(), await finished()];
    const fromMs = (number) => round * TURN_MS + (number * CYCLE_MS) / count;
    const replays = Array.from({ length: count }, (_, number) =>
        replay(seen, urls[number % urls.length], fromMs(number), stop.signal),
    );
    await sleep(TURN_MS);
    const [jobsAfter, ended] = await finished();
    stop.abort();
    return {
        rate: (1_000 * (jobsAfter - jobsBefore)) / (ended - began),
        statuses: (await Promise.all(replays)).flat(),
    };
}

async function throughput() {
    const seen = await inBrowser(record);
    console.log(
        `an open overview: ${seen.reads.length} requests in ${CYCLE_MS / 1_000} s, streams: ${seen.streams.join()}`,
    );
    // Ten times as many too: what few viewers cost is less than the machine varies.
    const counts = [0, Number(viewers), 10 * Number(viewers)];
    const load = bench(
        "--queue",
        "load",
        "--seconds",
        Math.ceil(1.05 * counts.length * Number(rounds) * Number(seconds)) + 5,
    );
    await sleep(3_000);
    const turns = new Map(counts.map((count) => [count, []]));
    for (let round = 0; round < Number(rounds); round++) {
        for (const count of round % 2 ? counts : counts.toReversed())
            turns.get(count).push(await turn(seen, count, round));
    }
    await load;
    const alone = turns.get(0).map(({ rate }) => rate);
    for (const count of counts.slice(1)) {
        const costs = turns.get(count).map(({ rate }, round) => (100 * (alone[round] - rate)) / mean(alone));
        const error = Math.sqrt(mean(costs.map((cost) => (cost - mean(costs)) ** 2)) / (costs.length - 1));
        const statuses = turns.get(count).flatMap((each) => each.statuses);
        console.log(
            `${count} viewers cost ${mean(costs).toFixed(1)} ± ${error.toFixed(1)} % of ${mean(alone).toFixed(0)} jobs/s; ` +
                `${statuses.length} requests, ${statuses.filter((status) => status !== 200).length} failed`,
        );
    }
}

/** Times of a page with an empty cache, in ms: its first paint, and until counts and charts are there. */
async function paint(browser, url) {
    const page = await browser.newPage();
    await page.addInitScript(() => {
        const isWhole = () => document.querySelector(".stat") && document.querySelector(".chart polyline");
        const look = () => (isWhole() ? (globalThis.wholeAt = performance.now()) : requestAnimationFrame(look));
        look();
    });
    await page.goto(url);
    const times = () => [performance.getEntriesByName("first-contentful-paint")[0]?.startTime, globalThis.wholeAt];
    for (let tries = 0; tries < 100; tries++) {
        await sleep(500);
        const found = await page.evaluate(times);
        if (found.every(Boolean)) return page.close().then(() => found);
    }
    throw new Error(`the overview at ${url} is never whole`);
}

async function firstPaint() {
    await bench("--mode", "enqueue", "--queue", "backlog", "--preload", jobs, "--rate", 1, "--seconds", 1);
    const { ready } = await (await fetch(`${urls[0]}/api/v1/queues/backlog`)).json();
    const times = await inBrowser(async (browser) => {
        const all = [];
        for (const url of [...urls, ...urls]) all.push(await paint(browser, url));
        return all;
    });
    for (const [index, what] of ["first paint", "counts and charts"].entries()) {
        const ms = times.map((each) => each[index]);
        console.log(
            `${what} with ${ready} ready jobs: median ${median(ms).toFixed(0)} ms, worst ${Math.max(...ms).toFixed(0)} ms`,
        );
    }
}

const folder = mkdtempSync(join(process.env.BRAVO_BENCH_DIR ?? tmpdir(), "bravo-dashboard-"));
const line = ["dev", "--nodes", "3", "--port", port, "--data-dir", join(folder, "data")];
const nodes = spawn(program("bravod"), line, {
    stdio: ["ignore", "ignore", "inherit"],
    env: { RUST_LOG: "error", ...process.env },
});
const ended = once(nodes, "close");
// Also when a bench fails that nobody waits for yet.
process.on("exit", () => nodes.kill("SIGKILL"));
try {
    const isReady = async (url) => (await fetch(`${url}/ready`).catch(() => undefined))?.ok;
    while (!(await Promise.all(urls.map(isReady))).every(Boolean)) {
        if (nodes.exitCode !== null) throw new Error("the nodes did not start");
        await sleep(200);
    }
    if (Number(rounds) > 0) await throughput();
    if (Number(jobs) > 0) await firstPaint();
} finally {
    nodes.kill("SIGKILL");
    await ended;
    rmSync(folder, { recursive: true, force: true });
}
