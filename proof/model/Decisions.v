(* How a replica with the view V decides the slot of the author a in round r: order/decider.ts. The three tests
   of `window =? 1` select between window/voting.ts and window/window.ts. *)
From Quorate Require Export model.Graph.

(* `Decision` of dag/dag.ts. *)
Inductive decision := Commit | Skip | Undecided.

(* Moves the first k elements to the end. *)
Definition rotate (l : list nat) k := skipn k l ++ firstn k l.

Section Decisions.
Context {C : Committee}.

(** * The direct rule: rules 6 and 36 *)

(* Whether x names the block `target`, or one of the next `depth` blocks of its chain: `Dag.#voteForChains`. *)
Fixpoint leadsTo V target depth x :=
  same x target ||
  match depth with 0 => false | S d => test (get V x) (fun b => leadsTo V target d (previous b, memberOf (author b))) end.

(* Whether member m votes for the slot's block, as `Dag.add` counts it. *)
Definition votes V r a m :=
  if window =? 1 then test (get V (S r, m)) (references a) || test (get V (r, m)) (lists a)
  else let follows p := (snd p =? a) && leadsTo V (r, a) window p in
    (m =? a) || existsb (fun k => test (get V (k, m)) (fun v => existsb follows (parents v))) (seq (S r) window).

(* Whether member m blames the slot, and whether enough members do: `Voting.isBlamed`. *)
Definition blames V r a m := test (get V (S r, m)) (fun b => negb (references a b)).
Definition isBlamed V r a := (window =? 1) && (skip <=? stakeOf (blames V r a)).

(* Whether this is the slot of a rider that its member's block of that round denies: `Decider.hasNoRider`. *)
Definition hasNoRider V r a :=
  (members <=? a) && test (get V (r, memberOf a)) (fun own => negb (hasRider own) && negb (restarted own)).

(* The first block of member m within `depth` rounds above r: `Decider.#next`. *)
Fixpoint nextBlock V m r depth :=
  match depth with
  | 0 => None
  | S d => match get V (S r, m) with None => nextBlock V m (S r) d | found => found end
  end.

(* Whether the slot has no block in V, and the member's next block states that none exists. *)
Definition isLeftOut V r a :=
  negb (test (get V (r, a)) (fun _ => true)) &&
  test (nextBlock V (memberOf a) r (top V - r)) (fun b => leavesOut r b && ((a <? members) || negb (restarted b))).

(* `Decider.#decideDirectly`. *)
Definition decideDirectly V r a :=
  if test (get V (r, a)) (fun _ => quorum <=? stakeOf (votes V r a)) then Commit
  else if hasNoRider V r a || isBlamed V r a || isLeftOut V r a then Skip
  else Undecided.

(** * The indirect rule: rule 7 *)

(* The stake of those blocks of round r + 1 in `reached` that reference the slot: `referenceStake`. *)
Definition referenceStake (reached : list block) r a :=
  stakeOf (fun m => existsb (fun b => same (S r, m) (nameOf b) && references a b) reached).

(* The decision that follows from a committed anchor: `Voting.isLinked`. *)
Definition isLinked V (anchor : block) r a :=
  if window =? 1 then link <=? referenceStake (history V anchor r) r a else contains (history V anchor (r - 1)) (r, a).
Definition decideBy V anchor r a := if isLinked V anchor r a then Commit else Skip.

(* The order of the owners in round r: `Slots.of`. *)
Definition rotation owners r := rotate owners ((r / (2 * window)) mod length owners).

(* A member's own slot two windows later is not its anchor. *)
Definition mayAnchor a owner := negb (owner =? memberOf a).

(** * Both rules together *)

Context {G : block -> Prop} (owners : list nat).

(* `Decided G owners r a d` says that some replica can reach the decision d: `Decider.of`. Each premise may use another
   view, so this covers the decisions that a replica has cached. *)
Inductive Decided : nat -> nat -> decision -> Prop :=
| directly h V r a : View G h V -> decideDirectly V r a <> Undecided ->
    Decided r a (decideDirectly V r a)
| indirectly h V r a x b : View G h V -> h < r -> get V x = Some b ->
    Anchor (2 * window + r) (filter (mayAnchor a) (rotation owners (2 * window + r))) x ->
    Decided r a (decideBy V b r a)

(* `Anchor G owners r l x` searches the slots l of round r, and then all later rounds. It says that the slot x is
   committed, and that each slot before x is skipped: `Decider.#anchorFrom`. *)
with Anchor : nat -> list nat -> name -> Prop :=
| anchor_here r a rest : Decided r a Commit -> Anchor r (a :: rest) (r, a)
| anchor_next r a rest x : Decided r a Skip -> Anchor r rest x -> Anchor r (a :: rest) x
| anchor_later r x : Anchor (S r) (rotation owners (S r)) x -> Anchor r [] x.

Scheme decided_ind := Minimality for Decided Sort Prop with anchor_ind := Minimality for Anchor Sort Prop.
End Decisions.
Arguments Decided {C} G.
Arguments Anchor {C} G.

(* The block v is a vote for the slot. With a window, the proofs need only that v has the slot's block in its history. *)
Definition VotesFor {C : Committee} (G : block -> Prop) r a v :=
  window = 1 /\ (round v = S r /\ references a v = true \/ round v = r /\ lists a v = true) \/
  window <> 1 /\ round v <= r + window /\ exists z, G z /\ nameOf z = (r, a) /\ Reaches G v z.
