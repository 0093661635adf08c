(* The durable content of one disk of an honest member, in both fault models.

   Records become durable in the order in which they were appended (rule 14), so a crash changes nothing here. A member
   that loses its block log or its state begins a new disk. The replay does not check this file against the engine. *)
From Quorate Require Export model.Commits.

Record disk := Disk {
  blockLog : list block; (* The durable blocks of `BlockLog`. *)
  saved : state; (* The position of the durable state of the state machine. *)
  votesCast : list block (* All own blocks that the member has made on this disk, even if it has deleted them since. *)
}.

Section Disks.
Context {C : Committee} (G : block -> Prop).

(* The writes of the block w are on the disk: in the block log, or applied to the durable state. *)
Definition Stores d w := In w (blockLog d) \/ Committed (saved d) w.

(* The member need not wait for the block x: `BlockManager.#acceptIfComplete` (rule 3). Either it has appended x, or x
   is at or below its horizon. Its committer s can be ahead of its durable state, but it has made each further commit
   from blocks that it had appended. *)
Definition Accepted d (x : name) :=
  (exists b, In b (blockLog d) /\ nameOf b = x) \/
  (exists s, Runs G initial s /\ fst x <= horizon s /\ forall w, Committed s w -> Stores d w).

(* The changes of a disk d. *)
Inductive Writes d : disk -> Prop :=
(* `EpochCore.writeRecords` appends a block after its parents. *)
| append_block b : G b -> (forall x, In x (parents b) -> Accepted d x) ->
    Writes d (Disk (b :: blockLog d) (saved d) (votesCast d))
(* An own block v votes only for itself and for blocks that were appended before it: `EpochCore.#chooseReferences`. *)
| cast_votes v : (forall r a, VotesFor G r a v -> Accepted d (r, a)) ->
    Writes d (Disk (blockLog d) (saved d) (v :: votesCast d))
(* A flush, or a copied snapshot (rule 27), replaces the durable state by a later one: epochs/durable-state.ts. *)
| save_state s : Runs G (saved d) s ->
    Writes d (Disk (blockLog d) s (votesCast d))
(* `Checkpoints.stateDurable` deletes only blocks at or below the horizon of the durable state (rule 17). *)
| delete_blocks keep : (forall b, keep b = false -> round b <= horizon (saved d)) ->
    Writes d (Disk (filter keep (blockLog d)) (saved d) (votesCast d)).

(* `DiskRun G d` says that some sequence of changes leads from an empty disk to d. *)
Inductive DiskRun : disk -> Prop :=
| disk_start : DiskRun (Disk [] initial [])
| disk_step d e : DiskRun d -> Writes d e -> DiskRun e.

(* Member m has the disk d, and has cast on it all its votes for blocks that have w in their history. In the engine, no
   such vote is older than w (rule 3). So this holds for each honest member that has lost no disk since w was made. That
   step is not proved: no theorem derives a `DiskRun` from a `CrashRun` or a `ByzantineRun`. *)
Definition KeptDiskSince w m d := DiskRun d /\
  forall v z, G v -> author v = m -> G z -> VotesFor G (round z) (author z) v -> Reaches G z w -> In v (votesCast d).
End Disks.
