(* The answers to a recovery bound the rounds that the member has used before it lost its disk. *)
From Quorate Require Export model.Members lemmas.Histories.

Section Recoveries.
Context {C : Committee} (T : SoundThresholds).
Implicit Types G H : block -> Prop.

Definition Bounded G (bad : nat -> bool) answers r := r <= window \/ exists p, quorum <= stakeOf p /\
  forall m, p m = true -> exists v, G v /\ author v = m /\ round v < r <= round v + window /\
    forall a, In (m, a) answers -> bad m = false -> round v <= a.

Lemma fit_grows G H b : (forall x, G x -> H x) -> Fit G b -> Fit H b.
Proof.
  intros Sub (? & ? & [? | (p & ? & P)]); repeat split; auto; [now left | right].
  exists p. split; auto. intros m (v & ? & ?)%P. eauto.
Qed.

Lemma bounded_grows G H bad l r : (forall x, G x -> H x) -> Bounded G bad l r -> Bounded H bad l r.
Proof. intros Sub [? | (p & ? & P)]; [now left | right]. exists p. split; auto. intros m (v & ? & ?)%P. eauto. Qed.

Lemma bounded_start G bad b : Fit G b -> Bounded G bad [] (round b).
Proof.
  intros (_ & _ & [? | (p & ? & P)]); [now left | right]. exists p. split; auto. intros m (v & ? & ? & ?)%P.
  now exists v.
Qed.

Lemma bounded_hear G bad l r k a : (forall v, G v -> author v = k -> bad k = false -> round v <= a) ->
  Bounded G bad l r -> Bounded G bad ((k, a) :: l) r.
Proof.
  intros K [? | (p & ? & P)]; [now left | right]. exists p. split; auto. intros m (v & ? & ? & ? & ?)%P.
  exists v. repeat split; try tauto. intros a' [[= <- <-] | ?]; auto.
Qed.

Lemma lost_rounds_bounded G bad l r highest :
  stakeOf bad <= byzantine -> Answered l highest -> Bounded G bad l r -> r <= highest + window.
Proof.
  intros Few (q & ? & Q) [? | (p & ? & P)]; [lia|].
  destruct (overlap_honest bad p q) as (m & _ & (v & _ & _ & ? & B)%P & (a & I & ?)%Q & Honest); [red in T; lia|].
  specialize (B a I Honest). lia.
Qed.
End Recoveries.
