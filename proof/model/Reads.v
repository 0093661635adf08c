(* When a replica may answer a linearizable read: apply/reads.ts. *)
From Quorate Require Export model.Commits.

Section Reads.
Context {C : Committee}.

(* Rule 20: the answer "round r" of member m is not below any of its blocks in the graph `Old`. Theorems.v shows that
   `EngineRuntime.#answerBarrier` gives such answers. *)
Definition Fresh (Old : block -> Prop) m r := forall b, Old b -> author b = m -> round b <= r.

(* Rule 21: whether that answer is satisfied. The named block and the blocks that it lists have arrived
   (`Reads.#isHere`), and no block in their histories waits for a commit (`Reads.#unorderedIn`). *)
Definition isSatisfied V s m r :=
  let isOrdered b := negb (existsb (isUnordered (log s)) (history V b (horizon s))) in
  (r <=? horizon s) ||
  test (get V (r, m)) (fun b => isOrdered b && forallb (fun a => test (get V (r, a)) isOrdered) (sameRoundVotes b)).

(* The answers of a read quorum are satisfied: `Reads.#isOrdered`. `Old` is the graph when the read began. The members
   in `bad` are Byzantine, and may answer anything. It does not matter which members the replica has asked. *)
Definition PassedBarrier Old (bad : nat -> bool) V s := exists p, readQuorum <= stakeOf p /\
  forall m, p m = true -> exists r, isSatisfied V s m r = true /\ (bad m = false -> Fresh Old m r).

(* On its way to the state s, the replica has reached a committed slot whose block did not exist when the read began:
   `Voting.passesRead`. The engine uses this rule only with a window, and only for its own blocks. *)
Definition ReachedNewSlot (Old G : block -> Prop) s := exists t a rest,
  Runs G initial t /\ Runs G t s /\ todo t = a :: rest /\ Decided G (ownersAt t) (current t) a Commit /\
  forall b, Old b -> nameOf b <> (current t, a).
End Reads.
