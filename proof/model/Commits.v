(* How a replica turns decisions into its log: order/committer.ts and order/slots.ts. *)
From Coq Require Import BinInt.
From Quorate Require Export model.Decisions.

(* `EngineCommit` with its `CommitPoint`, of order/commit.ts. *)
Record commit := {
  anchor : name; (* The committed slot. *)
  blocks : list block; (* The blocks whose commands the state machine applies, in this order. *)
  covering : list name; (* Anchors whose histories have all ordered blocks above the horizon. *)
  logTime : nat;
  credits : list Z; (* For each member, the counter that decides whether it owns slots. *)
  writers : list nat (* The members of the last two blocks with commands. *)
}.

(* The position of a `Committer`. *)
Record state := {
  current : nat; (* The first round that is not passed: `undecidedRound`. *)
  todo : list nat; (* The authors of the remaining slots of that round. *)
  log : list commit (* All commits so far, newest first. *)
}.

(* A stable sort by insertion. *)
Fixpoint insert {A} (le : A -> A -> bool) x l :=
  match l with [] => [x] | y :: t => if le x y then x :: l else y :: insert le x t end.
Definition sort {A} (le : A -> A -> bool) := fold_right (insert le) [].

Section Commits.
Context {C : Committee}.

(** * The owners of slots. Agreement needs only that these functions read nothing but their arguments. *)

Definition everyone := seq 0 members.

(* The members without a negative credit, and the best others until they hold `ownerStake`: `ownersOf`. *)
Definition ownersOf (credits : list Z) :=
  let credit m := nth m credits 0%Z in
  let take taken m := if (credit m <? 0)%Z && (ownerStake <=? stakeOf (has taken)) then taken else m :: taken in
  filter (has (fold_left take (sort (fun a b => (credit b <=? credit a)%Z) everyone) [])) everyone.

(* A member's credit after one more round. *)
Definition score (isInTime : bool) (credit : Z) :=
  (if isInTime then if credit =? -1 then slotDrop else Z.min slotDrop (credit + 1)
   else if credit =? 1 then - slotRegain else Z.max (- slotRegain) (credit - 1))%Z.

(* Whether `reached` has the block of member m in round k, and blocks of a quorum that reference it or a later one,
   at most `age` rounds later: `Slots.#ageOf`. *)
Definition isKnownAfter reached k age m :=
  let follows v := (k <? round v) && (round v <=? k + age) && existsb (fun p => (snd p =? m) && (k <=? fst p)) (parents v) in
  contains reached (k, m) && (quorum <=? stakeOf (fun voter => existsb (fun v => (author v =? voter) && follows v) reached)).

(* The highest age with which a block of round k is in time: `Slots.#ageMax`. *)
Definition ageMax reached k :=
  match find (fun age => quorum <=? stakeOf (isKnownAfter reached k age)) (seq 1 window) with
  | Some usual => Nat.min window (usual + (window + 3) / 4)
  | None => window
  end.

(* The credits after an anchor of round r with the history `reached`: `Slots.count`. *)
Definition count (before : commit) r reached :=
  let lag := 2 * window + 1 in
  let low := Nat.max (fst (anchor before) - lag) (r - gcDepth) in
  let scoreRound credits k :=
    let near := filter (fun b => (k <=? round b) && (round b <=? k + window)) reached in
    let age := ageMax near k in map (fun m => score (isKnownAfter near k age m) (nth m credits 0%Z)) everyone in
  fold_left scoreRound (seq (S low) (r - lag - low)) (credits before).

(* The slots of round r: `Committer.#orderOf`. The lone writer comes first (rule 10), and a rider precedes its member
   (rule 36). A window has no riders. *)
Definition orderOf (point : commit) r :=
  let owners := ownersOf (credits point) in
  let order := match writers point with
    | [w; w'] => if (w =? w') && has owners w then rotate owners (length (filter (fun o => o <? w) owners))
                 else rotation owners r
    | _ => rotation owners r
    end in
  if (byzantine =? 0) && (window =? 1) then flat_map (fun m => [members + m; m]) order else order.

(** * States *)

(* The last commit of a log, or the start of the epoch: `Committer.point`. *)
Definition pointOf := hd (Build_commit (0, 0) [] [] firstTime (repeat slotDrop members) []).
(* The state at the first slot of round r, and the state one slot after s, each with the log `commits`. *)
Definition enter r commits := Build_state r (orderOf (pointOf commits) r) commits.
Definition pass s commits := Build_state (current s) (tl (todo s)) commits.
(* The state of a new `Committer`. *)
Definition initial := enter 1 [].
(* The owners that `Slots.use` has set. *)
Definition ownersAt s := ownersOf (credits (pointOf (log s))).
(* `Committer.horizon`. Subtraction stops at 0. *)
Definition horizon s := current s - gcDepth.

(** * Commits *)

(* Whether b still waits for a commit: `Committer.unordered`. *)
Definition isUnordered commits b :=
  negb (isEmpty b) && let x := nameOf b in negb (existsb (fun k => contains (blocks k) x) commits).

(* The blocks that a commit of b would order: `Committer.#cover`. *)
Definition newBlocks V s b := filter (isUnordered (log s)) (history V b (horizon s)).

(* The commit of the anchor b, from its history `reached` and its new blocks `fresh`: `Committer.#append` (rule 9). *)
Definition makeCommit s b reached fresh :=
  let before := pointOf (log s) in
  let turn x := 2 * ((author x + round b) mod members) + if author x <? members then 1 else 0 in
  let sorted := sort (fun x y => (round x <? round y) || (round x =? round y) && (turn x <=? turn y)) fresh in
  let wrote := if byzantine =? 0 then map (fun x => memberOf (author x)) (filter hasCommands sorted) else [] in
  {| anchor := nameOf b;
     blocks := sorted;
     covering := filter (fun x => (horizon s <? fst x) && negb (contains reached x)) (covering before) ++ [nameOf b];
     logTime := Nat.max (logTime before) (time b);
     credits := count before (round b) reached;
     writers := rev (firstn 2 (rev (writers before ++ wrote))) |}.

(* The state after a committed slot: `Committer.#commit`. A change of the owners ends the round (rule 10). *)
Definition commitSlot s b reached fresh :=
  match fresh with
  | [] => pass s (log s)
  | _ => let k := makeCommit s b reached fresh in
    if list_eq_dec Nat.eq_dec (ownersOf (credits k)) (ownersAt s) then pass s (k :: log s)
    else enter (S (current s)) (k :: log s)
  end.

(** * Replicas *)

(* The steps that a replica may take from the state s: `Committer.#passRound`. Each step may use another view, larger
   or smaller, so this covers restarts and snapshots. *)
Inductive Step G s : state -> Prop :=
| next_round : todo s = [] ->
    Step G s (enter (S (current s)) (log s))
(* Rule 8: a slot that would order nothing needs no decision. *)
| pass_slot a rest V b : todo s = a :: rest -> View G (horizon s) V -> get V (current s, a) = Some b ->
    newBlocks V s b = [] ->
    Step G s (pass s (log s))
| skip_slot a rest : todo s = a :: rest ->
    Decided G (ownersAt s) (current s) a Skip ->
    Step G s (pass s (log s))
| commit_slot a rest V b : todo s = a :: rest -> View G (horizon s) V -> get V (current s, a) = Some b ->
    Decided G (ownersAt s) (current s) a Commit ->
    Step G s (commitSlot s b (history V b (horizon s)) (newBlocks V s b)).

(* Any number of steps. `Runs G initial s` says that an honest replica can be in the state s. *)
Inductive Runs G s : state -> Prop :=
| runs_none : Runs G s s
| runs_more t u : Runs G s t -> Step G t u -> Runs G s u.

(* The log of t equals that of s, or continues it. *)
Definition Includes t s := exists newer, log t = newer ++ log s.

(* A commit of s has the block b. A replica acknowledges the writes of b only in such a state: apply/applier.ts. *)
Definition Committed s b := exists k, In k (log s) /\ In b (blocks k).
End Commits.
