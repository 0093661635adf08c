(* How a replica with the view V decides the slot of the author a in round r: order/decider.ts. *)
From Quorate Require Export model.Graph.

(* `Decision` of dag/dag.ts. *)
Inductive decision := Commit | Skip | Undecided.

(* Moves the first k elements to the end. *)
Definition rotate (l : list nat) k := skipn k l ++ firstn k l.

Section Decisions.
Context {C : Committee}.

(** * The direct rule: rules 6 and 36 *)

(* Whether member m votes for the slot's block, as `Dag.add` counts it, and whether m blames the slot. *)
Definition votes V r a m := test (get V (S r, m)) (references a) || test (get V (r, m)) (lists a).
Definition blames V r a m := test (get V (S r, m)) (fun b => negb (references a b)).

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
  else if hasNoRider V r a || (skip <=? stakeOf (blames V r a)) || isLeftOut V r a then Skip
  else Undecided.

(** * The indirect rule: rule 7 *)

(* The stake of those blocks of round r + 1 in `reached` that reference the slot: `Decider.#referenceStake`. *)
Definition referenceStake (reached : list block) r a :=
  stakeOf (fun m => existsb (fun b => same (S r, m) (nameOf b) && references a b) reached).

(* The decision that follows from a committed anchor: `Decider.#decideIndirectly`. *)
Definition decideBy V (anchor : block) r a :=
  if link <=? referenceStake (history V anchor r) r a then Commit else Skip.

(* The order of the owners in round r: `Slots.of`. *)
Definition rotation owners r := rotate owners ((r / 2) mod length owners).

(* A member's own slot two rounds later is not its anchor. *)
Definition mayAnchor a owner := negb (owner =? memberOf a).

(** * Both rules together *)

Context {G : block -> Prop} (owners : list nat).

(* `Decided G owners r a d` says that some replica can reach the decision d: `Decider.of`. Each premise may use another
   view, so this covers the decisions that a replica has cached. *)
Inductive Decided : nat -> nat -> decision -> Prop :=
| directly h V r a : View G h V -> decideDirectly V r a <> Undecided ->
    Decided r a (decideDirectly V r a)
| indirectly h V r a x b : View G h V -> h < r -> get V x = Some b ->
    Anchor (2 + r) (filter (mayAnchor a) (rotation owners (2 + r))) x ->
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

(* The block v is a vote for the slot. *)
Definition VotesFor r a v := round v = S r /\ references a v = true \/ round v = r /\ lists a v = true.
