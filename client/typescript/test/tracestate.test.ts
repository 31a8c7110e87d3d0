/** The `tracestate` that a job's function finds in its span. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { TraceState } from "../src/tracestate.js";

test("members keep their order, and those that are not valid are left out", () => {
    const state = new TraceState("b=1 2, 7@a=x ,B=1,c,d=,e=1=2,f=é,b=3");
    assert.equal(state.serialize(), "b=1 2,7@a=x");
    assert.deepEqual([state.get("b"), state.get("c")], ["1 2", undefined]);
});

test("a change makes a new state, in which the changed member comes first", () => {
    const state = new TraceState("a=1,b=2");
    assert.equal(state.set("b", "3").serialize(), "b=3,a=1");
    assert.equal(state.unset("a").serialize(), "b=2");
    assert.equal(state.set("c", "1,d=2").serialize(), "a=1,b=2");
    assert.equal(state.serialize(), "a=1,b=2");
});

test("a state has 32 members and 512 characters at most", () => {
    const members = Array.from({ length: 33 }, (_, at) => `k${at}=v`);
    const full = new TraceState(members.join());
    assert.equal(full.serialize(), members.slice(0, 32).join());
    assert.equal(full.set("a", "1").serialize(), ["a=1", ...members.slice(0, 31)].join());
    const long = "x".repeat(256);
    assert.equal(new TraceState(`a=${long},b=${long}`).serialize(), "");
    assert.equal(new TraceState(`a=${long}`).set("b", long).serialize(), `a=${long}`);
});
