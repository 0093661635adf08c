(* What members may do in crash mode, with any number of crashes and lost disks, in any order: propose/own-blocks.ts
   and sync/recovery.ts. *)
From Quorate Require Export model.Graph.

(* The table `all`, with the value `one` at m. *)
Definition update {A} (all : nat -> A) m one k := if k =? m then one else all k.

Section Members.
Context {C : Committee}.

(** * Conditions of both fault models *)

(* The blocks of a quorum in the window of round r count already: `Dag.supports`, `Signer.#lackingOf`. *)
Definition Supported (G : block -> Prop) r := r <= window \/ exists p, quorum <= stakeOf p /\
  forall m, p m = true -> exists v, G v /\ author v = m /\ round v < r <= round v + window.

(* The conditions for each new block, whatever its author has made before: `EpochCore.#chooseReferences`. *)
Definition Fit G b := isBlock b = true /\ hasParentQuorum b = true /\ Supported G (round b).

(* A read quorum has answered a recovery with rounds of at most `highest`: `Recovery.#highestRound` (rule 19). `answers`
   has the pairs of member and round that were sent to this process, of which it may use any. *)
Definition Answered (answers : list (nat * nat)) highest := exists p, readQuorum <= stakeOf p /\
  forall m, p m = true -> exists r, In (m, r) answers /\ r <= highest.

(** * Crash mode *)

(* `State` of sync/recovery.ts. `Rejoining` lasts until the first new block is durable. *)
Inductive phase := Active | Asking (answers : list (nat * nat)) | Rejoining (highest : nat).

(* The fields of `OwnBlocks`. *)
Record member := Member {
  phaseOf : phase;
  durable : block; (* The newest durable block. *)
  written : list block; (* The blocks that wait for their sync, oldest first. *)
  hasMadeBlock : bool (* Whether this process has made a block. *)
}.

(* A placeholder in round 0, for a member that knows no block of its own. *)
Definition noBlock := Build_block 0 0 0 [] [] [] false false false false 0 0.
Definition newMember := Member Active noBlock [] false.

(* The last written block, or else the durable one: `OwnBlocks.newest`. *)
Definition newest p := fold_left (fun _ b => b) (written p) (durable p).

(* The block b directly continues its author's chain: `EpochCore.#assertRules`. *)
Definition Follows before b := previous b = round before /\ recovered b = false /\
  (round b = S (round before) -> repeatsVotes before b = true).

(* The lowest round for the first block after a lost disk: `firstSafeRound` (rule 19). *)
Definition firstSafeRound highest := highest + 3 * window.

(* A member in the state p may make b: `EpochCore.#makeBlock`. *)
Definition MayMake p b :=
  match phaseOf p, written p with
  | Asking _, _ => False
  | Rejoining highest, [] => recovered b = true /\ firstSafeRound highest <= round b
  (* Rule 35: `OwnBlocks.isRestarted`. *)
  | _, _ => Follows (newest p) b /\ (hasMadeBlock p = false -> 0 < round (newest p) -> restarted b = true)
  end.

(* A member in the state p may answer "round r": `EngineRuntime.#answerBarrier` and `#answerRecovery` (rules 18, 20). *)
Definition MayAnswer p r := phaseOf p = Active /\ r = round (durable p).

(* The actions of member m, if G counts so far and `all` has the states of all members. The last three arguments are
   the state of m before, the blocks that count from now on, and the state of m afterwards. *)
Inductive Acts G (all : nat -> member) m : member -> list block -> member -> Prop :=
(* `OwnBlocks.made`. The block does not count yet. *)
| make p b : Fit G b -> author b = m -> MayMake p b ->
    Acts G all m p [] (Member (phaseOf p) (durable p) (written p ++ [b]) true)
(* `EpochCore.#makeRider`. The rider counts at once. It follows a durable block of this process (rule 33), and comes
   with a block b that lists it (rule 34). *)
| ride d made rider b : made = true -> round rider = S (round d) ->
    Fit G rider -> author rider = members + m ->
    Fit G b -> author b = m -> Follows d b -> round b = round rider -> hasRider b = true ->
    Acts G all m (Member Active d [] made) [rider] (Member Active d [b] true)
(* `EpochCore.durable`. The oldest written block becomes durable, and counts (rules 14 and 15). *)
| sync f d b rest made :
    Acts G all m (Member f d (b :: rest) made) [b] (Member Active b rest made)
(* `EngineRuntime.#load`. A restart finds the durable block, and has lost the others (rule 17). *)
| crash d lost made :
    Acts G all m (Member Active d lost made) [] (Member Active d [] false)
(* `Recovery.begin`, and `Recovery.resume` after a crash during a recovery (rule 18). *)
| lose_disk p :
    Acts G all m p [] (Member (Asking []) noBlock [] false)
(* Member k sends the answer that `Recovery.replied` gets later. *)
| hear k r answers d made : k < members -> MayAnswer (all k) r ->
    Acts G all m (Member (Asking answers) d [] made) [] (Member (Asking ((k, r) :: answers)) d [] made)
(* `Recovery.#becomeRejoining`. *)
| rejoin answers highest d made : Answered answers highest ->
    Acts G all m (Member (Asking answers) d [] made) [] (Member (Rejoining highest) d [] made).

(* `CrashRun g all` says that some sequence of actions leads to the blocks g, and to the states `all`. *)
Inductive CrashRun : list block -> (nat -> member) -> Prop :=
| crash_start : CrashRun [] (fun _ => newMember)
| crash_step g all m new p : CrashRun g all -> m < members -> Acts (among g) all m (all m) new p ->
    CrashRun (new ++ g) (update all m p).
End Members.
