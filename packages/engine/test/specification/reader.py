# A second implementation of docs/reference/specification.md. It follows the page section by section, and shares no code with the
# engine. It needs the package `cryptography`.
#
# Each rule that can refuse bytes is a call of `require` with the name that the vectors use. The code after such a call also works
# if the rule is broken, so that `check.py` can switch a rule off, and show that a vector breaks no other one.
import hashlib
import json
import struct
from collections import defaultdict, namedtuple
from functools import cache
from itertools import pairwise
from math import ceil
from types import SimpleNamespace

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey


class Invalid(Exception):
    """The only argument is the name of the broken rule."""


def require(rule, holds):
    if not holds:
        raise Invalid(rule)


# Notation
class Reader:
    def __init__(self, data):
        self.data, self.offset = data, 0

    def remaining(self):
        return len(self.data) - self.offset

    def finish(self):
        require("no trailing bytes", not self.remaining())

    def bytes(self, size):
        require("complete field", size <= self.remaining())
        field = self.data[self.offset:self.offset + size]
        self.offset += len(field)
        return field

    def uint(self, size):
        return int.from_bytes(self.bytes(size), "little")

    def u8(self):
        return self.uint(1)

    def varint(self):
        groups = [self.u8()]
        while groups[-1] >= 128:
            groups.append(self.u8())
        value = sum(group % 128 << 7 * at for at, group in enumerate(groups))
        require("varint range", value < 2**53)
        require("shortest varint", groups[-1] > 0 or len(groups) == 1)
        return value

    def up_to(self, most):
        value = self.varint()
        require("field range", value <= most)
        return value

    def flag(self):
        value = self.u8()
        require("flag range", value <= 1)
        return bool(value)

    def sized(self):
        return self.bytes(self.varint())

    def list(self, read_item, most=None):
        return [read_item() for _ in range(self.up_to(most) if most else self.varint())]

    def bits(self, size):
        return {bit for bit, digit in enumerate(reversed(f"{self.uint(size):b}")) if digit == "1"}

    def flags(self):
        return {1 << bit for bit in self.bits(1)}

    def mask(self, authors):
        bits = self.bits(ceil(authors / 8))
        require("unused bits", all(bit < authors for bit in bits))
        return bits

    def signature(self):
        return self.bytes(64)

    def hash(self):
        return self.bytes(32)

    def signatures(self):
        return self.list(lambda: (self.varint(), self.signature()))


def varint(value):
    return bytes([value]) if value < 128 else bytes([value % 128 + 128]) + varint(value >> 7)


def sized(data):
    return varint(len(data)) + data


def sha256(data):
    return hashlib.sha256(data).digest()


def is_signed(key, signature, message):
    try:
        Ed25519PublicKey.from_public_bytes(key).verify(signature, message)
        return True
    except (InvalidSignature, ValueError):
        return False


def ascends(values):
    return all(a < b for a, b in pairwise(values))


# Genesis
FORMAT_VERSION = 8
LIMITS = "gcDepth weakDepth payloadBytesMax checkpointCommits valueBytesMax allocatedBytesPerCommand stepsPerSecond".split()


def json_text(value):
    return sized(json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode())


class Genesis:
    def __init__(self, file):
        members = [
            Member(number, member["stake"], bytes.fromhex(member["publicKey"]), member["name"].encode())
            for number, member in enumerate(file["members"])
        ]
        c, f, K = file["fault"]["crash"], file["fault"]["byzantine"], file.get("window", 1)
        operators = file.get("operators", {"threshold": 0, "keys": []})
        optional = {
            "initialState": bytes.fromhex, "restoredAt": varint, "restoredFrom": bytes.fromhex,
            "services": json_text, "users": json_text,
        }
        self.cluster_id, self.limits = bytes.fromhex(file["clusterId"]), file["limits"]
        self.G = sha256(b"".join([
            b"quorate genesis 1\0", self.cluster_id, varint(file["formatVersion"]), varint(file["level"]),
            bytes.fromhex(file["counts"]),
            varint(len(members)), *(sized(member.name) + varint(member.stake) + sized(member.key) for member in members),
            varint(c), varint(f), varint(K),
            varint(operators["threshold"]), varint(len(operators["keys"])), *map(bytes.fromhex, operators["keys"]),
            *(varint(self.limits[name]) for name in LIMITS),
            *(encode(file[key]) for key, encode in optional.items() if key in file),
        ]))
        self.hex = self.G.hex().encode()
        self.epoch = Epoch(0, Committee(members, c, f, K), index=0, time=0, state=None)

    def H(self, data):
        return sha256(self.G + data)


# Committee
Member = namedtuple("Member", "number stake key name address log_id", defaults=(None, None))
Epoch = namedtuple("Epoch", "number committee index time state")


class Committee:
    def __init__(self, members, c, f, K):
        self.members, self.m, self.c, self.f, self.K = members, len(members), c, f, K
        n = sum(member.stake for member in members)
        require("number of members", self.m <= 100)  # The next rules exclude an empty committee.
        require("stake of a member", all(member.stake >= 1 for member in members))
        require("total stake", 3 * f + 2 * c + 1 <= n < 2**31)
        require("window range", 1 <= K <= 32)
        require("committee of a window", K == 1 or (f == 0 and self.m <= 16))
        self.byzantine, self.stretch = f > 0, ceil(K / 2)
        self.authors = self.m if self.byzantine else 2 * self.m
        self.quorum, self.skip, self.link = n - f - c, 2 * (f + c) + 1, n - 2 * (f + c)

    def stake(self, authors):
        return sum(self.members[author].stake for author in set(authors) if author < self.m)

    def is_quorum(self, authors):
        return self.stake(authors) >= self.quorum


# Blocks
RECOVERED, TICK, BYZANTINE, CHECKPOINT, RESTARTED = 1, 2, 4, 8, 16
STRIPPED = 65535


def read_block(data, genesis, epoch):
    """Returns a well-formed block."""
    b, committee = SimpleNamespace(content=data, stripped=False), epoch.committee
    if committee.byzantine:
        size = int.from_bytes(data[-2:], "little")
        b.stripped = size == STRIPPED
        end = -2 if b.stripped else -2 - size
        b.content, b.certificate = data[:end], data[end:-2]
    r = Reader(b.content)
    require("kind of a block", r.u8() == 1)
    b.flags, b.author, weak_count, b.epoch = r.flags(), r.u8(), r.u8(), r.uint(4)
    b.round, b.previous, b.time, b.count, b.ahead = r.uint(4), r.uint(4), r.uint(8), r.uint(4), r.uint(6)
    b.strong, b.same = r.mask(committee.authors), r.mask(committee.authors)
    b.weak = [(r.u8(), r.uint(4)) for _ in range(weak_count)]
    b.previous_digest = r.hash() if committee.byzantine else None
    b.payload = r.bytes(r.remaining())
    b.commands = read_payload(b.payload)
    b.ref, b.member, b.empty = (b.round, b.author), b.author % committee.m, not b.commands and TICK not in b.flags
    b.follows = b.previous > 0 and b.previous == b.round - 1
    b.parents = {(round, author) for author, round in b.weak}
    if b.round > 1:
        b.parents |= {(b.round - 1, author) for author in b.strong}
    if b.previous > 0:
        b.parents.add((b.previous, b.member))
    if committee.m + b.author in b.same:
        b.parents.add((b.round, committee.m + b.author))
    check_well_formed(b, genesis, epoch)
    return b


def read_payload(payload):
    r, commands = Reader(payload), []
    while r.remaining():
        commands.append(r.bytes(r.uint(4)))
    return commands


def check_well_formed(b, genesis, epoch):
    committee = epoch.committee
    require("epoch of a block", b.epoch == epoch.number)
    require("known flags", b.flags.issubset({RECOVERED, TICK, BYZANTINE, CHECKPOINT, RESTARTED}))
    require("flag of the mode", (BYZANTINE in b.flags) == committee.byzantine)
    require("no restart in Byzantine mode", not (committee.byzantine and RESTARTED in b.flags))
    require("round range", b.previous < b.round < 2**31)
    require("time range", b.time <= 2**47)
    require("vote for itself", b.author in b.same)  # A mask has only the authors that exist.
    require("own strong parent", (b.member in b.strong) == b.follows)
    require("weak parent range", all(a < committee.authors and 1 <= round <= b.round - 2 for a, round in b.weak))
    require("own weak parent", all(round == b.previous for a, round in b.weak if a == b.member))
    others = [a for a, _ in b.weak if a != b.member]
    require("order of weak parents", ascends(others))
    require("weak or strong", b.strong.isdisjoint(others))
    require("payload size", len(b.payload) <= genesis.limits["payloadBytesMax"])
    require("number of commands", len(b.commands) == b.count)
    require("form of a rider", b.author == b.member or (b.commands and not b.flags and b.follows))


class Histories(dict):
    def __missing__(self, ref):
        """A replica may lack an old parent. A commit that needs such a parent then fails with a KeyError."""
        return {ref}


class Graph:
    def __init__(self, genesis, epoch):
        self.genesis, self.epoch, self.committee = genesis, epoch, epoch.committee
        self.blocks, self.rounds, self.histories = {}, {}, Histories()
        self.votes, self.previous = defaultdict(set), defaultdict(int)

    def validate(self, data):
        b, committee = read_block(data, self.genesis, self.epoch), self.committee
        recent = [a for round, a in b.parents if round >= b.round - committee.K]
        require("one block in a round", b.ref not in self.blocks)
        require("parents first", all(parent in self.blocks for parent in b.parents))
        require("a strong parent", b.round == 1 or committee.stake(b.strong) > 0)
        require("quorum of parents", b.round <= committee.K or committee.is_quorum(recent))
        require("no rider or vote in a window", committee.K == 1 or b.same == {b.member})
        require("repeated votes", not b.follows or self.votes[b.previous, b.member].issubset(b.strong))
        if committee.byzantine:
            check_certificate(b, self.genesis, committee)
        return b

    def add(self, data):
        b = self.validate(data)
        self.histories[b.ref] = {b.ref}.union(*(self.histories[parent] for parent in b.parents))
        self.blocks[b.ref], self.votes[b.ref], self.previous[b.ref] = b, b.same, b.previous
        self.rounds.setdefault(b.round, []).append(b)

    def at(self, round):
        return self.rounds.get(round, [])

    def rounds_from(self, first):
        return [round for round in self.rounds if round >= first]  # They ascend, because parents come first.


# Commands
SESSION, USER, SIGNED, STAMP, VERSION, ORDER = 1, 2, 4, 8, 16, 128


def read_name(r):
    name = r.sized()
    require("name size", len(name) <= 128)
    require("name in UTF-8", name.decode(errors="replace").encode() == name)
    return name


def read_command(data, genesis):
    r, command = Reader(data), {}
    flags = r.flags()
    require("flags of a command", flags - {SESSION, USER, SIGNED, STAMP, ORDER} == {VERSION})
    require("order needs a session", SESSION in flags or ORDER not in flags)
    command["latestTime"] = r.varint()
    if STAMP in flags:
        command["stamp"] = r.varint()
    start = r.offset
    if SESSION in flags:
        command["session"] = [read_name(r), r.varint(), r.varint()]
        if ORDER in flags:
            command["order"] = [r.varint(), r.varint()]
    if USER in flags:
        command["user"] = read_name(r)
        require("user is not empty", command["user"])
    signed = bytes([sum(flags - {SIGNED, STAMP})]) + varint(command["latestTime"]) + data[start:r.offset]
    if SIGNED in flags:
        command["signature"] = r.signature()
        command["signedText"] = b"quorate command 1 " + genesis.hex + b" " + signed + data[r.offset:]
    command["words"] = r.list(r.sized, 524288)
    require("a word", command["words"])
    r.finish()
    return command


# Certificates of blocks
def digests_max(m):
    return max(4, min(m, (65534 - 66 * m) // (33 * m)))


def read_place(r, known):
    place = r.varint()
    if place == 0:
        known.append(r.hash())
        return known[-1]
    require("place of a digest", place <= len(known))
    return b"".join(known[place - 1:place])


def check_certificate(b, genesis, committee):
    r, known, signers = Reader(b.certificate), [], []
    while r.remaining():
        author, k = r.u8(), r.u8()
        require("number of digests", k <= digests_max(committee.m))
        digests, signature = [read_place(r, known) for _ in range(k)], r.signature()
        require("signed digest", genesis.H(b.content) in digests)  # So k is at least 1.
        keys = [member.key for a, member in enumerate(committee.members) if a == author]
        require("signer is a member", keys)
        require("signature", all(is_signed(key, signature, genesis.H(b"".join(digests))) for key in keys))
        signers.append(author)
    require("order of signers", ascends(signers))
    require("quorum of signers", committee.is_quorum(signers))


# Stripped blocks
def check_chain(chain, genesis, epoch):
    """Checks that the last block has a certificate, and proves the stripped blocks before it."""
    blocks = [read_block(data, genesis, epoch) for data in chain]
    check_certificate(blocks[-1], genesis, epoch.committee)
    for b, later in pairwise(blocks):
        require("author of the proof", later.author == b.author)
        require("round of the proof", later.previous == b.round)
        require("digest of the proof", later.previous_digest == genesis.H(b.content))
        require("span of the proof", later.round // 32 == b.round // 32)
        require("stripped payload size", len(b.payload) <= 16 * 1024)


# The commit rule: slots
def find_owners(credits, committee):
    owners = []
    for a in sorted(range(committee.m), key=lambda a: (-credits[a], a)):
        if credits[a] > 0 or committee.stake(owners) < committee.f + committee.c + 1:
            owners.append(a)
    return sorted(owners)


def ranked(owners, round, committee):
    first = round // (2 * committee.K) % len(owners)
    return owners[first:] + owners[:first]


def with_riders(owners, committee):
    has_riders = not committee.byzantine and committee.K == 1
    return [a for owner in owners for a in ([committee.m + owner, owner] if has_riders else [owner])]


# Decisions
COMMIT, SKIP, UNDECIDED = "commit", "skip", "undecided"


def later_blocks(graph, round, count):
    return [b for later in range(round + 1, round + count + 1) for b in graph.at(later)]


def is_vote(graph, b, slot):
    slot_round, a = slot
    for round in [round for round, author in b.parents if author == a and round < b.round]:
        while round > slot_round:
            round = graph.previous[round, a]
        if round == slot_round:
            return True
    return False


def is_left_out(graph, slot):
    round, a = slot
    owner = a % graph.committee.m
    first = next((graph.blocks[r, owner] for r in graph.rounds_from(round) if (r, owner) in graph.blocks), None)
    if first is None or (a != owner and RESTARTED in first.flags):
        return False
    if first.round == round:
        return a not in first.same
    return first.previous < round and RECOVERED not in first.flags


def direct_decision(graph, slot):
    (round, a), committee = slot, graph.committee
    votes = [b.author for b in later_blocks(graph, round, committee.K) if is_vote(graph, b, slot)]
    votes += [b.author for b in graph.at(round) if a in b.same]
    if slot in graph.blocks and committee.is_quorum(votes):
        return COMMIT
    blames = [b.author for b in graph.at(round + 1) if a not in b.strong]
    if committee.K == 1 and committee.stake(blames) >= committee.skip:
        return SKIP
    return SKIP if is_left_out(graph, slot) else UNDECIDED


def indirect_decision(graph, slot, owners, decisions):
    (round, a), committee = slot, graph.committee
    own = (round + 2 * committee.K, a % committee.m)
    candidates = ((r, owner) for r in graph.rounds_from(own[0]) for owner in ranked(owners, r, committee))
    later = next((each for each in candidates if each != own and decisions[each] != SKIP), None)
    if decisions.get(later) != COMMIT:
        return UNDECIDED
    if committee.K > 1:
        return COMMIT if slot in graph.histories[later] else SKIP
    links = [b.author for b in graph.at(round + 1) if a in b.strong and b.ref in graph.histories[later]]
    return COMMIT if committee.stake(links) >= committee.link else SKIP


# Commits
Commit = namedtuple("Commit", "index time anchor blocks credits digest")
SLOT_DROP, SLOT_REGAIN = 8, 128


class Log:
    def __init__(self, graph, slot_drop=SLOT_DROP, slot_regain=SLOT_REGAIN):
        stretch = graph.committee.stretch
        self.graph, self.committee, self.gc_depth = graph, graph.committee, stretch * graph.genesis.limits["gcDepth"]
        self.slot_drop, self.slot_regain = stretch * slot_drop, stretch * slot_regain
        self.index, self.time, self.digest = graph.epoch.index, graph.epoch.time, Digest(graph.epoch.state)
        self.credits, self.covering, self.committed, self.writers = [self.slot_drop] * self.committee.m, [], set(), []
        self.anchor_round = 0
        self.direct = cache(lambda slot: direct_decision(graph, slot))  # Rules 1 to 3 do not depend on the owners.

    def decide(self, owners, first_round):
        decisions = {}
        for round in reversed(self.graph.rounds_from(first_round)):  # Rule 4 needs the decisions of later slots.
            for slot in ((round, a) for a in with_riders(owners, self.committee)):
                direct = self.direct(slot)
                decisions[slot] = indirect_decision(self.graph, slot, owners, decisions) if direct == UNDECIDED else direct
        return decisions

    def commits(self):
        owners = None
        for round in self.graph.rounds:
            if owners != find_owners(self.credits, self.committee):
                owners = find_owners(self.credits, self.committee)
                decisions = self.decide(owners, round)
            for slot in ((round, a) for a in with_riders(self.writer_first(owners, round), self.committee)):
                anchor = self.graph.blocks.get(slot)
                if decisions[slot] == UNDECIDED and (anchor is None or self.new_blocks(anchor)):
                    return
                if decisions[slot] == COMMIT and self.new_blocks(anchor):
                    yield self.commit(anchor)
                    if round > 2**30:
                        return
                    if owners != find_owners(self.credits, self.committee):
                        break

    def writer_first(self, owners, round):
        row = ranked(owners, round, self.committee)
        for rank, owner in enumerate(row):
            if not self.committee.byzantine and self.writers[-2:] == [owner, owner]:
                return row[rank:] + row[:rank]
        return row

    def new_blocks(self, anchor):
        refs = self.graph.histories[anchor.ref] - self.committed
        blocks = [self.graph.blocks[round, a] for round, a in refs if round > anchor.round - self.gc_depth]
        return [b for b in blocks if not b.empty]

    def commit(self, anchor):
        history, horizon = self.graph.histories[anchor.ref], anchor.round - self.gc_depth
        blocks = sorted(self.new_blocks(anchor), key=lambda b: (b.round, (b.author + anchor.round) % self.committee.m, -b.author))
        self.index, self.time = self.index + 1, max(self.time, anchor.time)
        self.covering = [b for b in self.covering if b.ref not in history and b.round > horizon] + [anchor]
        lag = 2 * self.committee.K + 1
        for round in range(max(0, self.anchor_round - lag, horizon) + 1, anchor.round - lag + 1):
            punctual = self.in_time(round, history)
            self.credits = [self.new_credit(x, a in punctual) for a, x in enumerate(self.credits)]
        self.committed.update(b.ref for b in blocks)
        self.writers += [b.member for b in blocks if b.commands]
        self.anchor_round = anchor.round
        self.digest.add_commit(self.index, self.time, anchor, blocks, self.covering, self.credits)
        return Commit(self.index, self.time, anchor, blocks, self.credits, self.digest.text())

    def known_after(self, age, round, history):
        later = [b for b in later_blocks(self.graph, round, age) if b.ref in history]
        voters = lambda a: [b.author for b in later if any(r >= round and author == a for r, author in b.parents)]
        return [a for a in range(self.committee.m) if (round, a) in history and self.committee.is_quorum(voters(a))]

    def in_time(self, round, history):
        K = self.committee.K
        usual = next((age for age in range(1, K) if self.committee.is_quorum(self.known_after(age, round, history))), K)
        return self.known_after(min(K, usual + ceil(K / 4)), round, history)

    def new_credit(self, x, in_time):
        if in_time:
            return self.slot_drop if x == -1 else min(self.slot_drop, x + 1)
        return -self.slot_regain if x == 1 else max(-self.slot_regain, x - 1)


# The digest of the log
WORD = 2**32


def rotl(x, bits):
    return (x << bits | x >> 32 - bits) % WORD


def step(x, w):
    return rotl(x ^ w * 0xcc9e2d51 % WORD, 15) * 0x1b873593 % WORD


def mix(x):
    x %= WORD
    x = (x ^ x >> 16) * 0x7feb352d % WORD
    x = (x ^ x >> 15) * 0x846ca68b % WORD
    return x ^ x >> 16


class Digest:
    def __init__(self, state):
        self.high, self.low = 0x9e3779b9, 0x85ebca6b
        if state is not None:
            self.add_bytes(state)

    def add(self, *values):
        for w in values:
            h, l = (self.high ^ w) * 0xcc9e2d51 % WORD, (self.low + w) * 0x1b873593 % WORD
            self.high, self.low = rotl(h, 13) ^ l, (rotl(l, 17) * 5 + h) % WORD

    def add_bytes(self, s):
        a, b, c, d = self.high, self.low, ~self.high % WORD, self.low ^ len(s)
        whole = len(s) - len(s) % 16
        for words in struct.iter_unpack("<4I", s[:whole]):
            a, b, c, d = map(step, (a, b, c, d), words)
        for w in s[whole:]:
            a = step(a, w)
        self.add(mix(a + mix(b + mix(c + mix(d)))), mix(d ^ mix(c ^ mix(b ^ mix(~a)))))

    def add_commit(self, index, time, anchor, blocks, covering, credits):
        self.add(index, time, time // WORD, anchor.round, anchor.author)
        for b in blocks:
            self.add(b.round, b.author, b.time, b.ahead)
            if b.commands:
                self.add_bytes(b.payload)
        self.add(*(b.round * 128 + b.author for b in covering), *credits)

    def text(self):
        return f"{self.high:08x}{self.low:08x}"


# Epochs
def signed_stake(signatures, text, committee):
    """Returns the stake of the signers that are members. Each of their signatures must be valid."""
    signed = [(member, signature) for member in committee.members for number, signature in signatures if number == member.number]
    require("signature", all(is_signed(member.key, signature, text) for member, signature in signed))
    return sum(member.stake for member in {member for member, _ in signed})


def check_quorum(signatures, text, committee):
    numbers = [number for number, _ in signatures]
    require("signer is a member", {member.number for member in committee.members}.issuperset(numbers))
    require("signer appears once", len(set(numbers)) == len(numbers))
    require("quorum of signers", signed_stake(signatures, text, committee) >= committee.quorum)


def next_epoch(certificate, genesis, epoch):
    r = Reader(certificate)
    number, index, c, f, K = r.varint(), r.varint(), r.varint(), r.varint(), r.varint()
    members = r.list(lambda: Member(r.varint(), r.varint(), r.sized(), r.sized(), r.sized(), r.sized()))
    _spares, time, state = r.list(r.varint), r.varint(), r.sized()
    header, signatures = certificate[:r.offset], r.signatures()
    r.finish()
    require("next epoch", number == epoch.number + 1)
    check_quorum(signatures, b"quorate end 1\0" + genesis.hex + b"\0" + header, epoch.committee)
    return Epoch(number, Committee(members, c, f, K), index, time, state)


def read_epochs(certificates, genesis):
    epochs = [genesis.epoch]
    for certificate in certificates:
        epochs.append(next_epoch(certificate, genesis, epochs[-1]))
    return epochs


# Receipts
def read_reply(r):
    text, nothing = lambda: [r.sized()], lambda: []
    items, pairs = lambda: [r.list(lambda: read_reply(r))], lambda: [r.list(lambda: [read_reply(r), read_reply(r)])]
    kinds = {
        0: text, 1: lambda: [r.u8(), r.sized(), *items()], 2: text, 3: text, 4: nothing, 5: nothing, 6: items, 7: items,
        8: pairs, 9: pairs, 10: text, 11: lambda: [r.flag()], 12: lambda: [r.bytes(3), r.sized()], 13: pairs, 14: text,
        15: lambda: [read_reply(r), read_reply(r)],
    }
    kind = r.u8()
    return [kind, *kinds[kind]()]


def read_entry(data):
    r = Reader(data)
    return {
        "number": r.varint(), "user": r.sized(), "index": r.varint(), "time": r.varint(), "database": r.varint(),
        "tag": r.sized(), "words": r.list(r.sized), "reply": read_reply(r),
    }


def read_receipt(data, genesis):
    """Returns the entry of a valid receipt. This verifier has only the genesis, so it needs all epoch certificates."""
    r = Reader(data)
    require("version of a receipt", r.u8() == 1)
    entry, head, leaves = r.sized(), r.hash(), r.list(r.hash, 255)
    number, signatures, certificates = r.varint(), r.signatures(), r.list(r.sized)
    r.finish()
    epoch, fields = read_epochs(certificates, genesis)[-1], read_entry(entry)
    require("epoch of a receipt", epoch.number == number)
    for leaf in [sha256(b"\0" + entry), *leaves]:
        head = sha256(b"\1" + head + leaf)
    statement = varint(number) + varint(fields["number"] + len(leaves)) + head
    check_quorum(signatures, b"quorate head 1\0" + genesis.hex + b"\0" + statement, epoch.committee)
    return fields


# Links
def read_first_frame(data, genesis):
    r = Reader(data)
    require("size of the first frame", len(data) <= 512)
    require("start of a hello", r.bytes(12) == b"quorate peer" and r.varint() == 1)
    reason = r.u8()
    if 1 <= reason <= 253:
        return {"refusal": reason}
    require("no inquiry", reason == 0)
    require("format version", r.varint() == FORMAT_VERSION)
    require("cluster id", r.bytes(16) == genesis.cluster_id)
    require("hash of the genesis", r.hash() == genesis.G)
    return {"bulk": r.flag(), "start": r.varint(), "attempt": r.varint(), "lanes": r.u8()}


def read_copy(data):
    r, frames = Reader(data), []
    require("size of a copy", len(data) <= 1300)
    time = r.varint()
    while r.remaining():
        number, frame = r.varint(), r.sized()
        require("copied frame is not empty", frame)
        frames.append([number, frame])
    return {"time": time, "frames": frames}


# Messages
Claim = namedtuple("Claim", "first last size digest position encoded")
MIB = 1024 * 1024
FRAMES = {
    2: "HEADS rounds trips n n n n n n n flag n n n flag flag n n sized", 3: "WANT rounds n parts",
    4: "SYNC_DONE sync_outcome n", 5: "FETCH refs", 6: "FRONTIER_REQUEST n", 7: "FRONTIER n n", 8: "RECOVERY_REQUEST n",
    9: "RECOVERY n rounds", 10: "SIGNATURE sized sized", 11: "REFUSAL n", 12: "DETOUR n n n",
    16: "POSITION n flag", 17: "EPOCH_CERTIFICATE sized", 18: "EPOCH_SIGNATURE n signature", 19: "FOLLOW n n n n flag",
    20: "OFFER n list(signed_claim) signed_claim flag flag n", 21: "NO_OFFER n flag n", 22: "PIECE n n flag sized",
    23: "ATTEST topic n n", 24: "ATTESTATION topic n n signature", 25: "READY sized n n signature", 26: "FORWARD n n sized",
    27: "FORWARDED n outcome n n n sized", 28: "CONFIRM n", 29: "TARGET_REQUEST n n n flag", 30: "TARGET n claim flag sized",
    31: "NO_TARGET n", 32: "PAGE_REQUEST n place n", 33: "PAGE n chunks flag", 34: "CHUNK_REQUEST n place request_size",
    35: "CHUNKS n sized", 36: "RELEASE n flag", 37: "PROGRESS n place n n n n n list(pair)", 38: "CHOICE n n",
    39: "SKIP_STATUS n n list(report)", 40: "SKIP_DECISION n n proposal signatures",
}
TUPLES = {
    "pair": "n n", "credit": "flag n", "place": "sized n", "chunk": "n sized place", "skip": "n flag",
    "proposal": "list(skip) flag", "signed_claim": "claim signatures",
}


class FrameReader(Reader):
    """Reads the types of FRAMES, where n is a varint. The committee has m members."""

    def __init__(self, data, m):
        super().__init__(data)
        self.m = m

    def fields(self, types):
        return [self.field(name) for name in types.split()]

    def field(self, name):
        if name in TUPLES:
            return self.fields(TUPLES[name])
        if name.startswith("list("):
            return self.list(lambda: self.field(name.removeprefix("list(").removesuffix(")")))
        limits = {"parts": 8, "sync_outcome": 2, "topic": 1, "outcome": 4, "request_size": MIB}
        return self.up_to(limits[name]) if name in limits else getattr(self, name)()

    def rounds(self):
        return [self.varint() for _ in range(self.m)]

    n, trips = Reader.varint, rounds

    def refs(self):
        return self.list(lambda: self.field("pair"), 1024)

    def chunks(self):
        return self.list(lambda: self.field("chunk"), 64)

    def claim(self):
        start = self.offset
        return Claim(*self.fields("n n n sized sized"), self.data[start:self.offset])

    def report(self):
        *promise, has_proposal = self.fields("n n n list(skip) flag flag flag")
        return [promise, self.fields("proposal flag signature" if has_proposal else "flag")]


def read_frame(data, m):
    """Returns the name of the kind, and the fields."""
    r = FrameReader(data, m)
    name, _, types = FRAMES[r.u8()].partition(" ")
    fields = r.fields(types)
    r.finish()
    return name, fields


def read_position(data):
    """Returns the fields of the position in the claim of a state."""
    r = FrameReader(data, None)
    epoch, m = r.fields("n n")
    return [epoch, *r.fields("n pair n n n list(pair)"), [r.field("credit") for _ in range(m)], *r.fields("flag n list(n)")]


# Commits for an observer
def read_commit(r):
    commit = dict(zip(("epoch", "index", "time"), r.fields("n n n")))
    count = r.varint()
    commit |= zip(("digest", "stateDigest", "endsEpoch", "hasCounterDecided", "skips"), r.fields("sized sized flag flag list(skip)"))
    return commit | {"blocks": [r.fields("n n n n n sized") for _ in range(count)]}


def read_offer(frames, index, genesis, epochs):
    """Returns the commits of an OFFER and its pieces, for an observer that has the commits up to `index`."""
    committee, commits = epochs[-1].committee, []
    (_id, further, first, *_), *pieces = [read_frame(frame, committee.m)[1] for frame in frames]
    require("piece size", all(is_last or len(data) >= 256 * 1024 for _id, _piece, is_last, data in pieces))
    claims, joined = [first, *further], Reader(b"".join(data for *_, data in pieces))
    require("offer size", sum(claim.size for claim, _ in claims[:-1]) <= 2 * MIB)
    for claim, signatures in claims:
        require("range of a claim", 1 <= claim.first <= index + 1 and index < claim.last)
        epoch = max(each.number for each in epochs if each.index < claim.last)
        text = b"quorate attestation 1\0" + genesis.H(varint(epoch) + claim.encoded)
        require("stake of a claim", signed_stake(signatures, text, committee) > committee.f)
        r, hashes = FrameReader(joined.bytes(claim.size), committee.m), []
        for index in range(claim.first, claim.last + 1):
            start = r.offset
            commits.append(read_commit(r))
            require("index of a commit", commits[-1]["index"] == index)
            hashes.append(genesis.H(r.data[start:r.offset]))
        r.finish()
        require("digest of a claim", genesis.H(b"".join(hashes)) == claim.digest)
    return commits
