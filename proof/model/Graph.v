(* Committees, blocks, and the laws of the graph. Paths are those of packages/engine/src, and the numbers of rules are
   those of docs/safety.md. *)
From Coq Require Import BinNums.
From Coq Require Export List Arith Bool.
Export ListNotations.

(* The constants of one epoch: `Committee` of packages/core, and `Rules` of options.ts. *)
Class Committee := {
  members : nat; (* The members have the numbers from 0 to members - 1. *)
  stake : nat -> nat; (* The stake of each member. *)
  byzantine : nat; (* The stake that may be Byzantine; 0 in crash mode. *)
  quorum : nat; (* The votes that commit a slot directly. *)
  skip : nat; (* The blames that skip a slot directly. *)
  link : nat; (* The references in an anchor's history that commit a slot indirectly. *)
  readQuorum : nat; (* The answers that a read or a recovery needs. *)
  ownerStake : nat; (* The least stake that owns slots: `activeStakeMin`. *)
  window : nat; (* The number of open rounds. *)
  gcDepth : nat; (* The distance of the horizon, in rounds. *)
  slotDrop : Z; (* The late rounds after which a member loses its slots. *)
  slotRegain : Z; (* The timely rounds after which it regains them. *)
  firstTime : nat (* The log time at the start of the epoch. *)
}.

(* A round and an author: `BlockRef`. Member m makes its riders as the author members + m. *)
Notation name := (nat * nat)%type.

(* `Block` of dag/block.ts. *)
Record block := {
  round : nat;
  author : nat;
  previous : nat; (* The round of the member's preceding block, or 0. *)
  strongParents : list nat; (* The authors whose blocks of the round before it references. *)
  sameRoundVotes : list nat; (* The authors whose blocks of its own round it lists. *)
  weakParents : list name; (* Older parents. They get a vote only within the window. *)
  recovered : bool; (* Whether it may leave out earlier blocks of its author. *)
  restarted : bool; (* Whether its member may have forgotten a rider. *)
  hasCommands : bool;
  tick : bool;
  time : nat;
  payload : nat (* Stands for all other bytes, so that blocks with equal headers can differ. *)
}.

(* The blocks that one replica has at one moment, and their highest round: `Dag.get` and `Dag.top`. *)
Record view := { get : name -> option block; top : nat }.

(** * Helpers *)

Definition nameOf b : name := (round b, author b).
(* Whether two names are equal. *)
Definition same (x y : name) := (fst x =? fst y) && (snd x =? snd y).
(* Whether the list has the number a. *)
Definition has (l : list nat) a := existsb (Nat.eqb a) l.
(* Whether the list has a block with the name x. *)
Definition contains (l : list block) x := existsb (fun b => same x (nameOf b)) l.
(* Whether a block was found, and has the property p. *)
Definition test (o : option block) (p : block -> bool) := match o with Some b => p b | None => false end.
(* The set of the blocks of a list. *)
Definition among (l : list block) b := In b l.

Section Graph.
Context {C : Committee}.

(** * Stake *)

(* `stakeOf p` is the stake of the members m for which `p m` is true. The authors of riders have none. *)
Fixpoint stakeBelow k (p : nat -> bool) :=
  match k with 0 => 0 | S m => (if p m then stake m else 0) + stakeBelow m p end.
Definition stakeOf := stakeBelow members.
Definition total := stakeOf (fun _ => true).

(* All that the proofs assume of the constants. The function `thresholds` of packages/core gives such values. *)
Definition SoundThresholds :=
  1 <= link /\
  total + link <= 2 * quorum /\ (* Two quorums share the stake of a link. *)
  total < skip + link /\ (* The blames of a skip and the references of a link share a member. *)
  quorum <= total /\
  total + byzantine < 2 * quorum /\ (* Two quorums share an honest member. *)
  total + byzantine < quorum + readQuorum /\ (* So do a quorum and a read quorum. *)
  1 <= window /\ 1 <= gcDepth.

(** * Blocks *)

(* The member behind an author: `memberOf` of dag/riders.ts. *)
Definition memberOf a := if a <? members then a else a - members.
(* The two ways in which b votes for a block of the author a: in the round before, and in its own round. *)
Definition references a b := has (strongParents b) a.
Definition lists a b := has (sameRoundVotes b) a.
(* `Block.hasRider` and `Block.isEmpty`. *)
Definition hasRider b := (author b <? members) && lists (members + author b) b.
Definition isEmpty b := negb (hasCommands b || tick b).

(* The blocks for which `BlockManager.#acceptIfComplete` waits. A name in round 0 stands for no block. *)
Definition parents b : list name :=
  map (pair (round b - 1)) (strongParents b) ++ weakParents b ++
  (previous b, memberOf (author b)) :: if hasRider b then [(round b, members + author b)] else [].

(* The part of `isBlock` in dag/block.ts that the proofs need: the author exists, and the parents are older. *)
Definition isBlock b :=
  (author b <? 2 * members) && (previous b <? round b) && forallb (fun p => fst p <? round b) (weakParents b).

(* Whether b has a parent of member m in its window, which consists of the `window` rounds before its own. *)
Definition hasRecentParent b m := references m b ||
  existsb (fun p => (snd p =? m) && (S (fst p) <? round b) && (round b <=? fst p + window)) (parents b).

(* The three functions of dag/rules.ts. `last` is the round of an earlier block of the author, and `before` is the
   author's block in the round directly before. *)
Definition hasParentQuorum b := (round b <=? window) || (quorum <=? stakeOf (hasRecentParent b)).
Definition continuesChain last b :=
  (last <? round b) && if recovered b then last + 2 * window <=? round b else last <=? previous b.
Definition repeatsVotes before b := forallb (fun a => references a b) (sameRoundVotes before).

(* Whether b states that its member has no block, or no rider, in round r. `Decider.#decideDirectly` relies on that. *)
Definition leavesOut r b := (previous b <? r) && (r <? round b) && negb (recovered b).
Definition deniesRider r b := negb (restarted b) && ((round b =? r) && negb (hasRider b) || leavesOut r b).

(** * Graphs and views *)

(* The laws of the graph G, which is the set of all blocks that count. `G b` says that b is one of them. G need not
   contain their parents. Theorems.v shows that the members keep these laws in both fault models. *)
Record Lawful (G : block -> Prop) : Prop := {
  well_formed : forall b, G b -> isBlock b = true;
  (* Rule 1. *)
  one_block_per_round : forall x y, G x -> G y -> nameOf x = nameOf y -> x = y;
  (* Rule 2. *)
  quorum_of_parents : forall b, G b -> hasParentQuorum b = true;
  (* Rule 4. Riders form no chain. *)
  one_chain : forall x y, G x -> G y -> author x = author y -> author y < members -> round x < round y ->
    continuesChain (round x) y = true;
  (* Rule 5. *)
  votes_repeated : forall x y, G x -> G y -> author x = author y -> author y < members -> round y = S (round x) ->
    repeatsVotes x y = true;
  (* Rule 36: if the rider x exists, no block y of its member denies it. *)
  rider_not_denied : forall x y, G x -> G y -> author x = members + author y -> deniesRider (round x) y = false
}.

(* V is a part of G, and lacks no parent above the horizon h. `BlockManager` ensures that (rule 3). The model has no
   network: a replica may have any such view at any time. *)
Record View (G : block -> Prop) h V : Prop := {
  part_of : forall x b, get V x = Some b -> G b /\ nameOf b = x;
  has_parents : forall x b p, get V x = Some b -> In p (parents b) -> h < fst p -> exists b', get V p = Some b'
}.

(** * Histories *)

(* `Reaches G a b` says that b is in the history of a. *)
Inductive Reaches (G : block -> Prop) : block -> block -> Prop :=
| reach_self b : Reaches G b b
| reach_parent a p b : G p -> In (nameOf p) (parents a) -> Reaches G p b -> Reaches G a b.

(* All names of `depth` rounds above `low`, children before parents. *)
Fixpoint namesAbove low depth : list name :=
  match depth with 0 => [] | S d => map (pair (low + S d)) (seq 0 (2 * members)) ++ namesAbove low d end.

(* Visits the names in order, and collects each wanted block. The parents of that block are then wanted too. *)
Fixpoint search V (names wanted : list name) :=
  match names with
  | [] => []
  | x :: rest =>
    match (if existsb (same x) wanted then get V x else None) with
    | Some b => b :: search V rest (parents b ++ filter (fun y => negb (same x y)) wanted)
    | None => search V rest wanted
    end
  end.

(* The blocks above the round `low` that b reaches, as the lemma `history_spec` shows: `Dag.search`. *)
Definition history V b low := search V (namesAbove low (round b - low)) [nameOf b].
End Graph.
