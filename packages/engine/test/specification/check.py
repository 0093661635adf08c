# Compares reader.py with a file of test vectors: python3 check.py FILE
import json
import re
import sys
from contextlib import contextmanager
from functools import cache

import reader as original


class Difference(Exception):
    pass


def load(path):
    with open(path, encoding="utf-8") as file:
        return json.loads(re.sub(r"<(\d+)>", lambda run: "0" * int(run[1]), file.read()))


def as_json(value):
    return json.loads(json.dumps(value, default=bytes.hex))


def expect(what, ours, theirs):
    if ours != theirs:
        raise Difference(f"{what}: the rules give {str(ours):.300}, not {str(theirs):.300}")


class Checker:
    """Gives vectors to `reader`, which is the module reader.py or a mutant of it."""

    def __init__(self, reader, vectors):
        self.reader, self.graphs = reader, {graph["name"]: graph for graph in vectors["graphs"]}
        self.context = cache(self.load_graph)

    @contextmanager
    def ignoring(self, *rules):
        require = self.reader.require
        self.reader.require = lambda rule, holds: rule in rules or require(rule, holds)
        try:
            yield
        finally:
            self.reader.require = require

    def load_graph(self, name):
        vector = self.graphs[name]
        genesis = self.reader.Genesis(vector["genesis"])
        epochs = self.reader.read_epochs(map(bytes.fromhex, vector["epochs"]), genesis)
        graph = self.reader.Graph(genesis, epochs[-1])
        for block in vector["blocks"]:
            graph.add(bytes.fromhex(block))
        return graph, epochs

    def derive(self, vector, graph):
        constants = [vector[key] for key in ("slotDrop", "slotRegain") if key in vector]
        return [
            commit._asdict() | {"anchor": list(commit.anchor.ref), "blocks": [list(b.ref) for b in commit.blocks]}
            for commit in self.reader.Log(graph, *constants).commits()
        ]

    def check_graph(self, vector):
        derived, expected = self.derive(vector, self.context(vector["name"])[0]), vector["commits"]
        for at, (ours, theirs) in enumerate(zip(derived, expected)):
            expect(f"commit {at}", ours, theirs)
        expect("number of commits", len(derived), len(expected))

    def check_recorded(self, vector):
        """Checks a graph from the simulator, which only imitates hashes and signatures, and whose replicas delete old blocks."""
        with self.ignoring("signature", "signed digest", "parents first"):
            graph, _ = self.load_graph(vector["name"])
        derived, expected = self.derive(vector, graph), vector["commits"]
        for at, (ours, theirs) in enumerate(zip(derived, expected)):
            # A replica reports only some parts of a commit. The digest covers the others.
            ours["blocks"] = [[round, author % graph.committee.m] for round, author in ours["blocks"]]
            for key in ("index", "time", "blocks", "digest"):
                expect(f"{key} of commit {at}", ours[key], theirs[key])
        if not (vector["mayHaveMoreCommits"] and len(derived) > len(expected)):
            expect("number of commits", len(derived), len(expected))

    def read(self, case):
        """Returns the value of a case, or None if its type has none. Raises `Invalid` if the case breaks a rule."""
        reader, given = self.reader, case["input"]
        graph, epochs = self.context(case["graph"]) if "graph" in case else (None, None)
        match case["type"]:
            case "genesis":
                return reader.Genesis(given).G
            case "committee":
                members = [reader.Member(number, stake, b"", b"") for number, stake in enumerate(given["stakes"])]
                made = reader.Committee(members, given["c"], given["f"], given["K"])
                return {"quorum": made.quorum, "skip": made.skip, "link": made.link, "digestsMax": reader.digests_max(made.m)}
            case "form":
                reader.read_block(bytes.fromhex(given), graph.genesis, graph.epoch)
            case "block":
                graph.validate(bytes.fromhex(given))
            case "chain":
                reader.check_chain(list(map(bytes.fromhex, given)), graph.genesis, graph.epoch)
            case "command":
                return reader.read_command(bytes.fromhex(given), graph.genesis)
            case "epoch":
                reader.next_epoch(bytes.fromhex(given), graph.genesis, graph.epoch)
            case "receipt":
                return reader.read_receipt(bytes.fromhex(given), graph.genesis)
            case "hello":
                return reader.read_first_frame(bytes.fromhex(given), graph.genesis)
            case "copy":
                return reader.read_copy(bytes.fromhex(given))
            case "frame":
                return reader.read_frame(bytes.fromhex(given), 3)[0]
            case "position":
                return reader.read_position(bytes.fromhex(given))
            case "offer":
                return reader.read_offer(list(map(bytes.fromhex, given["frames"])), given["index"], graph.genesis, epochs)
            case unknown:
                raise Difference(f"unknown type {unknown}")

    def check_case(self, case):
        """Checks what any program can check, and returns the name of the rule that the case breaks."""
        try:
            value = self.read(case)
        except self.reader.Invalid as refusal:
            expect(f"validity by the rule '{refusal}'", False, "breaks" not in case)
            return str(refusal)
        expect("validity", True, "breaks" not in case)
        expect("value", as_json(value), case.get("value"))

    def check_one_rule(self, case):
        expect("broken rule", self.check_case(case), case.get("breaks"))
        if "breaks" in case:
            with self.ignoring(case["breaks"]):
                self.read(case)


def check_file(path):
    vectors, differences = load(path), []
    checker = Checker(original, vectors)
    checks = [(checker.check_recorded if "mayHaveMoreCommits" in graph else checker.check_graph, graph) for graph in vectors["graphs"]]
    for check, vector in checks + [(checker.check_one_rule, case) for case in vectors["cases"]]:
        try:
            check(vector)
        except Difference as difference:
            differences.append(f"{vector['name']}: {difference}")
        except original.Invalid as refusal:
            differences.append(f"{vector['name']}: also breaks the rule '{refusal}'")
        # A thousand graphs do not fit into memory.
        if "commits" in vector:
            checker.context.cache_clear()
    commits = sum(len(graph["commits"]) for graph in vectors["graphs"])
    print("\n".join(differences) or f"ok: {len(vectors['graphs'])} graphs, {commits} commits, {len(vectors['cases'])} cases")
    return bool(differences)


if __name__ == "__main__":
    sys.exit(check_file(sys.argv[1]))
