// A model of epochs, changes of the fault model, state transfer and promotion, with Byzantine members.
// docs/protocol.md, "The model", lists its assumptions, and says what it does and does not show.
module epochs {
  type Replica = str

  // Hashes have no collisions here, so a state is also its digest and its manifest, and a chunk is its hash.
  type State = { index: int, chunks: List[int] }

  // `start` is the state that the epoch certificate of the epoch before names. Each member has the stake 1.
  type Epoch = { members: Set[Replica], f: int, start: State }

  // `epoch` is the epoch of the state's last commit, as far as the signer knows.
  type Attestation = { signer: Replica, state: State, epoch: int, nonce: int }

  // `provenIn` is the epoch under whose rule the replica has accepted the state.
  type Copy = { state: State, provenIn: int }

  type Phase = Idle | Asking | Fetching

  type Local = {
    // The newest epoch that the replica knows from the chain of epoch certificates.
    epoch: int,
    // The lowest f under which the replica accepts data.
    minimum: int,
    memory: Copy,
    disk: Copy,
    phase: Phase,
    nonce: int,
    target: Copy,
    stored: List[int],
    // Only for an invariant: the lowest index of an honest member when the replica asked for a target.
    floor: int,
  }

  // Each `without…` action below starts a run that lacks one of these rules.
  type Rule = NoRule | StateProof | SignedEpoch | Minimum | Nonce | ChunkCheck | LagCheck | DurableRequest

  pure val INITIAL_MEMBERS = Set("a", "b", "c", "d")
  pure val LEARNER = "e"
  pure val REPLICAS = INITIAL_MEMBERS.union(Set(LEARNER))
  pure val CHUNKS = Set(0, 1)
  pure val FORGED = -1
  pure val MISSING = -2
  // A request for promotion may be this many commits old.
  pure val LAG_MAX = 1

  // Even commits write the first chunk, and odd commits the second.
  pure def trueState(index: int): State =
    { index: index, chunks: [index / 2, (index + 1) / 2] }
  pure def forgedState(index: int): State = { index: index, chunks: trueState(index).chunks.replaceAt(0, FORGED) }
  pure def isTrue(state: State): bool = state == trueState(state.index)
  // True commits do not repair a false state.
  pure def advanced(state: State, index: int): State = if (isTrue(state)) trueState(index) else forgedState(index)

  // n - f - c, with the highest c that n >= 3f + 2c + 1 allows.
  pure def quorum(epoch: Epoch): int = epoch.members.size() - epoch.f - (epoch.members.size() - 3 * epoch.f - 1) / 2
  pure def min(a: int, b: int): int = if (a < b) a else b

  pure val EMPTY: Copy = { state: trueState(0), provenIn: 0 }
  pure val NO_CHUNKS = [MISSING, MISSING]

  var omitted: Rule
  // The last commit. Consensus within an epoch is assumed, so there is one true log.
  var latest: int
  var chain: List[Epoch]
  // The committee that the last commit has chosen, until a quorum has signed the epoch certificate.
  var sealed: Set[{ members: Set[Replica], f: int }]
  // These replicas sign anything with their keys of all epochs. The model keeps no signature and no state for them.
  var byzantine: Set[Replica]
  var locals: Replica -> Local
  // All that honest replicas have ever signed. Each signature can arrive late, or again.
  var attestations: Set[Attestation]
  var requests: Set[{ index: int, epoch: int }]
  // Only for witnesses and invariants: the notable events of the run.
  var events: Set[str]
  // Only for sampling: these replicas seldom get true commits and epoch certificates, so that runs reach the transfers.
  var remote: Set[Replica]

  // What a replica knows, and what it trusts

  val newest = chain.length() - 1
  val honest = REPLICAS.exclude(byzantine)
  def has(rule: Rule): bool = omitted != rule
  def byzantineIn(epoch: Epoch): Set[Replica] = epoch.members.intersect(byzantine)
  // An old epoch loses its bound if its members become Byzantine later.
  def keepsBound(epoch: int): bool = byzantineIn(chain[epoch]).size() <= chain[epoch].f

  def epochOf(local: Local, index: int): int =
    if (has(SignedEpoch)) range(1, local.epoch + 1).select(e => chain[e].start.index < index).length() else 0

  // Each later epoch with Byzantine members needs a new proof.
  def isProven(local: Local): bool =
    if (has(StateProof)) local.memory.provenIn.to(local.epoch).forall(e => e == local.memory.provenIn or chain[e].f == 0)
    else local.memory.state.index >= chain[local.epoch].start.index

  def acceptsData(local: Local): bool = not(has(Minimum)) or chain[local.epoch].f >= local.minimum

  // The replica takes part in its epoch: it answers reads and votes, or asks for a seat.
  def serves(local: Local): bool = isProven(local) and local.memory.state.index >= chain[local.epoch].start.index

  def isCurrent(local: Local): bool = local.epoch == newest and local.memory.state.index == latest and serves(local)

  // The last epoch certificate proves its state. Any other state needs more than f members of the newest known committee.
  def isAttested(local: Local, state: State): bool = {
    val epoch = chain[local.epoch]
    val signers = attestations
      .filter(a => a.state == state and (a.nonce == local.nonce or not(has(Nonce))) and a.epoch == epochOf(local, state.index))
      .map(a => a.signer)
    state == epoch.start or signers.union(byzantine).intersect(epoch.members).size() > epoch.f
  }

  // Changes of variables

  action keepCluster = all { latest' = latest, chain' = chain, sealed' = sealed, byzantine' = byzantine }
  action keepSignatures = all { attestations' = attestations, requests' = requests }
  action note(happened: Set[str]): bool = events' = events.union(happened)
  pure def when(condition: bool, event: str): Set[str] = if (condition) Set(event) else Set()
  action update(replica: Replica, local: Local, happened: Set[str]): bool =
    all { locals' = locals.set(replica, local), note(happened), keepCluster, keepSignatures }
  def honestWith(condition: Local => bool): Set[Replica] = honest.filter(r => condition(locals.get(r)))

  // The cluster

  // A quorum makes a commit, and its honest members apply it. `committee` has one committee if the commit ends the epoch.
  action commit(committee: Set[{ members: Set[Replica], f: int }], happened: Set[str]): bool = {
    val epoch = chain[newest]
    val current = honestWith(isCurrent).intersect(epoch.members)
    val near = current.exclude(remote)
    val voters = if (near.size() + byzantineIn(epoch).size() >= quorum(epoch)) near else current
    all {
      sealed == Set(),
      voters.size() + byzantineIn(epoch).size() >= quorum(epoch),
      latest' = latest + 1,
      sealed' = committee,
      locals' = REPLICAS.mapBy(r => {
        val local = locals.get(r)
        if (voters.contains(r)) { ...local, memory: { ...local.memory, state: advanced(local.memory.state, latest + 1) } } else local
      }),
      chain' = chain, byzantine' = byzantine, note(happened), keepSignatures,
    }
  }

  // The operator chooses only committees that keep their bound.
  action change(members: Set[Replica], f: int, happened: Set[str]): bool = all {
    members.size() >= 3 * f + 1,
    members.size() >= 3,
    members.intersect(byzantine).size() <= f,
    commit(Set({ members: members, f: f }), happened),
  }

  action write = commit(Set(), Set())

  action changeFaultModel = change(chain[newest].members, 1 - chain[newest].f, Set())

  action removeMember = {
    nondet member = chain[newest].members.oneOf()
    all { newest > 0, change(chain[newest].members.exclude(Set(member)), chain[newest].f, Set()) }
  }

  // The learner signs an index that is on its disk. A false or lagging source can make it do so at any index.
  action askForSeat = {
    val local = locals.get(LEARNER)
    val request = { index: local.memory.state.index, epoch: local.epoch }
    all {
      not(events.contains("promoted")), serves(local), not(requests.contains(request)),
      requests' = requests.union(Set(request)),
      locals' = if (has(DurableRequest)) locals.set(LEARNER, { ...local, disk: local.memory }) else locals,
      attestations' = attestations, note(Set()), keepCluster,
    }
  }

  action promote = {
    nondet request = requests.filter(r => r.epoch == newest and (latest - r.index <= LAG_MAX or not(has(LagCheck)))).oneOf()
    val state = locals.get(LEARNER).memory.state
    all {
      not(events.contains("promoted")),
      change(
        chain[newest].members.union(Set(LEARNER)),
        chain[newest].f,
        Set("promoted").union(when(not(isTrue(state)) or latest - state.index > LAG_MAX, "promoted too early"))
      ),
    }
  }

  // Honest members write their state to disk and sign it. A quorum for one state is the epoch certificate.
  action endEpoch = {
    nondet committee = sealed.oneOf()
    nondet state = Set(trueState(latest), forgedState(latest)).oneOf()
    val epoch = chain[newest]
    val signers = honestWith(l => isCurrent(l) and l.memory.state == state).intersect(epoch.members)
    all {
      signers.size() + byzantineIn(epoch).size() >= quorum(epoch),
      chain' = chain.append({ members: committee.members, f: committee.f, start: state }),
      sealed' = Set(),
      locals' = REPLICAS.mapBy(r => {
        val local = locals.get(r)
        val proven = { state: state, provenIn: newest + 1 }
        if (signers.contains(r)) { ...local, epoch: newest + 1, memory: proven, disk: proven, phase: Idle } else local
      }),
      latest' = latest, byzantine' = byzantine, note(Set()), keepSignatures,
    }
  }

  // A member becomes Byzantine only while the newest committee tolerates it. It keeps its keys of earlier epochs.
  action corrupt = {
    nondet member = chain[newest].members.exclude(byzantine).exclude(remote).oneOf()
    all {
      sealed == Set(),
      byzantineIn(chain[newest]).size() < chain[newest].f,
      byzantine' = byzantine.union(Set(member)),
      latest' = latest, chain' = chain, sealed' = sealed, locals' = locals, note(Set()), keepSignatures,
    }
  }

  // One replica

  // The operator sets the minimum after the change of the fault model, and before a member is Byzantine.
  action setMinimum(replica: Replica, local: Local): bool = all {
    byzantine == Set(), local.minimum < chain[newest].f,
    update(replica, { ...local, minimum: chain[newest].f }, Set()),
  }

  // A target of the epoch before is given up. Its chunks stay.
  action learnEpoch(replica: Replica, local: Local): bool =
    all { local.epoch < newest, update(replica, { ...local, epoch: local.epoch + 1, phase: Idle }, Set()) }

  // A state that has reached the last epoch certificate stays only if that epoch certificate names it.
  action proveState(replica: Replica, local: Local): bool = {
    val state = local.memory.state
    val start = chain[local.epoch].start
    all {
      not(isProven(local)), state.index >= start.index,
      if (state == start) update(replica, { ...local, memory: { state: state, provenIn: local.epoch } }, Set())
      else all {
        locals' = REPLICAS.mapBy(r => { ...if (r == replica) { ...local, memory: EMPTY } else locals.get(r), floor: 0 }),
        note(when(not(isTrue(state)), "false state discarded")), keepCluster, keepSignatures,
      },
    }
  }

  // Without a proof, a replica applies no commit after the last epoch certificate that it knows.
  action applyCommits(replica: Replica, local: Local): bool = {
    val last = if (local.epoch < newest) chain[local.epoch + 1].start.index else latest
    val index = if (isProven(local)) last else chain[local.epoch].start.index
    all {
      acceptsData(local), local.memory.state.index < index,
      update(replica, { ...local, memory: { ...local.memory, state: advanced(local.memory.state, index) } }, Set()),
    }
  }

  action applyForgedCommit(replica: Replica, local: Local): bool = all {
    acceptsData(local), serves(local), not(keepsBound(local.epoch)), isTrue(local.memory.state),
    update(replica, { ...local, memory: { ...local.memory, state: forgedState(local.memory.state.index + 1) } }, Set()),
  }

  // The receiver sends a new nonce. The honest members that trust their state sign it; any of these answers can be lost.
  action askForTarget(replica: Replica, local: Local): bool = {
    val nonce = 1 + REPLICAS.fold(0, (sum, r) => sum + locals.get(r).nonce)
    val members = chain[local.epoch].members.intersect(honest).exclude(Set(replica))
    val floor = members.fold(latest, (lowest, r) => min(lowest, locals.get(r).memory.state.index))
    val answers = members.filter(r => isProven(locals.get(r))).map(r => {
      val signer = locals.get(r)
      { signer: r, state: signer.memory.state, epoch: epochOf(signer, signer.memory.state.index), nonce: nonce }
    })
    all {
      not(isCurrent(local)),
      attestations' = attestations.union(answers),
      locals' = locals.set(replica, { ...local, phase: Asking, nonce: nonce, floor: floor }),
      requests' = requests, note(Set()), keepCluster,
    }
  }

  // The attacker decides which answers arrive, so any attested state can be the highest one. Chunks of the own state, and of an
  // earlier target, are used again if the manifest has their hashes.
  action chooseTarget(replica: Replica, local: Local): bool = {
    val own = local.memory.state
    val offers = attestations.map(a => a.state).union(Set(chain[local.epoch].start, forgedState(latest), forgedState(latest + 1)))
    nondet state = offers.filter(s => s.index > own.index and isAttested(local, s)).oneOf()
    val kept = range(0, 2).foldl([], (chunks, k) =>
      chunks.append(if (Set(local.stored[k], own.chunks[k]).contains(state.chunks[k])) state.chunks[k] else MISSING))
    val start = chain[local.epoch].start
    // The newest committee does not prove a state before its epoch: a signer that has missed the epoch certificate names the same epoch.
    val provenIn = if (state == start or state.index > start.index) local.epoch else 0
    val isOld = keepsBound(local.epoch) and state != start and state.index < local.floor
    update(
      replica,
      { ...local, phase: Fetching, target: { state: state, provenIn: provenIn }, stored: kept },
      when(isOld, "old target").union(when(kept != NO_CHUNKS, "chunk used again"))
    )
  }

  // Any replica can be the source, and a Byzantine one sends any chunk.
  action receiveChunk(replica: Replica, local: Local): bool = {
    nondet k = CHUNKS.filter(at => local.stored[at] == MISSING).oneOf()
    val expected = local.target.state.chunks[k]
    nondet chunk = (if (byzantine == Set()) Set(expected) else Set(expected, FORGED)).oneOf()
    if (chunk == expected or not(has(ChunkCheck))) update(replica, { ...local, stored: local.stored.replaceAt(k, chunk) }, Set())
    else update(replica, local, Set("false chunk refused"))
  }

  // The switch is atomic. The model omits the check of the whole digest, to show that the checks of the chunks suffice.
  action install(replica: Replica, local: Local): bool = {
    val copy = { ...local.target, state: { index: local.target.state.index, chunks: local.stored } }
    val isAttacked = local.epoch == newest and byzantineIn(chain[newest]) != Set() and copy.state != chain[newest].start
    all {
      CHUNKS.forall(k => local.stored[k] != MISSING),
      if (copy.state.index <= local.memory.state.index) update(replica, { ...local, phase: Idle }, Set())
      else update(
        replica,
        { ...local, phase: Idle, memory: copy, disk: copy, stored: NO_CHUNKS },
        when(isAttacked, "installed beside a Byzantine member")
      ),
    }
  }

  // The epoch certificates, the target and its stored chunks are durable. Applied commits may not be.
  action restart(replica: Replica, local: Local): bool = all {
    local.memory != local.disk or local.phase == Fetching,
    locals' = REPLICAS.mapBy(r => {
      ...if (r == replica) { ...local, memory: local.disk, phase: if (local.phase == Asking) Idle else local.phase } else locals.get(r),
      floor: min(locals.get(r).floor, local.disk.state.index),
    }),
    note(when(local.phase == Fetching, "transfer resumed")), keepCluster, keepSignatures,
  }

  action transfer(replica: Replica, local: Local): bool = all {
    acceptsData(local),
    match local.phase {
      | Idle => askForTarget(replica, local)
      | Asking => chooseTarget(replica, local)
      | Fetching => any { receiveChunk(replica, local), install(replica, local) }
    },
  }

  // Runs

  action start(rule: Rule): bool = {
    nondet f = Set(0, 1).oneOf()
    nondet far = Set(Set("d"), Set("e"), Set("d", "e")).oneOf()
    all {
      omitted' = rule,
      remote' = far,
      latest' = 0,
      chain' = [{ members: INITIAL_MEMBERS, f: f, start: trueState(0) }],
      sealed' = Set(),
      byzantine' = Set(),
      locals' = REPLICAS.mapBy(_ =>
        { epoch: 0, minimum: 0, memory: EMPTY, disk: EMPTY, phase: Idle, nonce: 0, target: EMPTY, stored: NO_CHUNKS, floor: 0 }),
      attestations' = Set(),
      requests' = Set(),
      events' = Set(),
    }
  }

  action init = start(NoRule)
  action withoutStateProof = start(StateProof)
  action withoutSignedEpoch = start(SignedEpoch)
  action withoutMinimum = start(Minimum)
  action withoutNonce = start(Nonce)
  action withoutChunkCheck = start(ChunkCheck)
  action withoutLagCheck = start(LagCheck)
  action withoutDurableRequest = start(DurableRequest)

  // `dice` makes some actions rare. Each action stays possible in each step.
  action step = {
    nondet dice = 1.to(12).oneOf()
    nondet replica = (if (dice % 3 == 0) honest else remote).oneOf()
    val local = locals.get(replica)
    val isReached = dice <= 3 or not(remote.contains(replica))
    all {
      omitted' = omitted,
      remote' = remote,
      any {
        write, endEpoch, corrupt, askForSeat, promote,
        all { dice == 4 or chain[newest].f == 0, changeFaultModel },
        all { dice == 5, removeMember },
        all { dice <= 6, setMinimum(replica, local) },
        all { isReached, learnEpoch(replica, local) },
        all { isReached, applyCommits(replica, local) },
        all { dice == 7 or dice == 12, restart(replica, local) },
        all { dice == 8 or dice == 9, local.phase != Idle, askForTarget(replica, local) },
        proveState(replica, local),
        applyForgedCommit(replica, local),
        transfer(replica, local),
        update(replica, local, Set()),
      },
    }
  }

  // Invariants

  // A replica serves a true state if the newest epoch that it knows still keeps its bound.
  invariant servesTrueState = honestWith(l => not(isTrue(l.memory.state)) and serves(l) and keepsBound(l.epoch)) == Set()

  // With a minimum that covers all Byzantine replicas, it does so whichever epoch certificates it has missed.
  invariant minimumProtects = honestWith(l => l.minimum >= byzantine.size() and not(isTrue(l.memory.state)) and serves(l)) == Set()

  invariant endsAreTrue = isTrue(chain[newest].start)

  // An attested target is at least as new as an honest member was at the request.
  invariant targetsAreFresh = not(events.contains("old target"))

  // At its promotion, the learner has a true state that is at most `LAG_MAX` commits old.
  invariant promotesCurrentLearner = not(events.contains("promoted too early"))

  // Witnesses: states that the samples must reach, or the invariants would say little

  observation raisedFaultModel = newest > 0 and chain[newest].f > chain[newest - 1].f
  observation loweredFaultModel = newest > 0 and chain[newest].f < chain[newest - 1].f
  observation removedByzantineMember = byzantine.exclude(chain[newest].members) != Set()
  observation discardedFalseState = events.contains("false state discarded")
  observation refusedFalseChunk = events.contains("false chunk refused")
  observation usedChunkAgain = events.contains("chunk used again")
  observation resumedTransfer = events.contains("transfer resumed")
  observation installedBesideByzantineMember = events.contains("installed beside a Byzantine member")
  observation promotedBesideByzantineMember = chain[newest].members.contains(LEARNER) and byzantineIn(chain[newest]) != Set()
  // The known limit: without a minimum, a replica that has missed an epoch certificate can serve a false state.
  observation servedFalseStateInOldEpoch = honestWith(l => not(isTrue(l.memory.state)) and serves(l)) != Set()
}
