(* The certified blocks of each run in Byzantine mode are a lawful graph. *)
From Quorate Require Export model.Signers lemmas.Recoveries.

Section Certificates.
Context {C : Committee} (T : SoundThresholds).
Implicit Types G H : block -> Prop.

Context (bad : nat -> bool) (Few : stakeOf bad <= byzantine).

Lemma common_signer {signed x y} : Certified bad signed x -> Certified bad signed y ->
  exists m, In (m, x) signed /\ In (m, y) signed.
Proof.
  intros (p & ? & ?) (q & ? & ?). destruct (overlap_honest bad p q) as (m & ? & ? & ? & ?); [red in T; lia | eauto].
Qed.

Definition Remembers signed p b :=
  match p with
  | Signing last => round b <= last (author b)
  | Lost answers => Bounded (Certified bad signed) bad answers (round b)
  end.
Definition InLine x y := x = y \/ continuesChain (round x) y = true \/ continuesChain (round y) x = true.

Lemma byzantine_invariant signed all : ByzantineRun bad signed all ->
  (forall m x y, In (m, x) signed -> In (m, y) signed -> author x = author y -> InLine x y) /\
  forall m b, In (m, b) signed -> KeepsRules (Certified bad signed) b /\
    (bad (author b) = false -> In (author b, b) signed) /\ Remembers signed (all m) b.
Proof.
  induction 1 as [|signed all m new p _ [Line K] A]; [easy|]. remember (all m) as old eqn:E.
  assert (Mine : forall x, In (m, x) signed -> Remembers signed old x) by (subst; apply K).
  unfold update at 1. destruct A as [last b Author Next Rules | | k r answers Answer | ]; simpl in *.
  2-4: split; auto; intros j x I; destruct (K j x I) as (R & ? & ?); (split; [|split]); auto;
    destruct (Nat.eqb_spec j m) as [->|]; auto; simpl.
  - assert (Sub : forall x, Certified bad signed x -> Certified bad ((m, b) :: signed) x).
    { intros x (q & ? & ?). exists q. simpl. auto. }
    assert (Grow : forall x, KeepsRules (Certified bad signed) x -> KeepsRules (Certified bad ((m, b) :: signed)) x).
    { intros x (? & ? & B). split; [|split]; eauto using fit_grows. intros P R. destruct (B P R) as (y & ? & ?). eauto.
      }
    assert (Later : forall x, In (m, x) signed -> author x = author b -> continuesChain (round x) b = true).
    { intros x I%Mine Same. rewrite Same in I. clear - I Next. unfold continuesChain in *. destruct (recovered b); lia.
      }
    split.
    + intros j x y [X | X] [Y | Y] Same; [left; congruence | | | eauto]; right;
        [injection X as <- <- | injection Y as <- <-]; auto.
    + intros j x [[= <- <-] | I].
      * split; [|split]; auto; [intros [-> | ?]%Author; auto|].
        rewrite Nat.eqb_refl. simpl. unfold update. now rewrite Nat.eqb_refl.
      * destruct (K j x I) as (? & ? & R). split; [|split]; auto. destruct (Nat.eqb_spec j m) as [->|].
        -- simpl. unfold update. destruct (Nat.eqb_spec (author x) (author b)) as [Same|]; auto.
           apply Later, andb_prop in Same as [Same _]; auto. clear - Same. lia.
        -- destruct (all j); simpl in *; eauto using bounded_grows.
  - apply bounded_start, R.
  - apply bounded_hear; auto. intros v V <- Honest. destruct (Answer Honest) as (last & State & ?).
    destruct (common_signer V V) as (i & (_ & Self & _)%K & _). apply Self, K in Honest as (_ & _ & Last).
    rewrite State in Last. simpl in Last. lia.
  - eapply (lost_rounds_bounded T); eauto.
Qed.

Lemma certified_lawful signed all : ByzantineRun bad signed all -> Lawful (Certified bad signed).
Proof.
  intros [Line K]%byzantine_invariant. set (G := Certified bad signed) in *.
  assert (Rules : forall b, G b -> KeepsRules G b)
    by (intros b B; now destruct (common_signer B B) as (m & [? _]%K & _)).
  assert (Pair : forall x y, G x -> G y -> author x = author y -> InLine x y).
  { intros x y X Y. destruct (common_signer X Y) as (m & ? & ?). eauto. }
  assert (One : forall x y, G x -> G y -> nameOf x = nameOf y -> x = y).
  { intros x y X Y [= R A]. destruct (Pair x y X Y A) as [? | [[? _]%andb_prop | [? _]%andb_prop]]; auto; lia. }
  assert (Next : forall x y, G x -> G y -> author x = author y -> round x < round y ->
    continuesChain (round x) y = true).
  { intros x y X Y A R. destruct (Pair x y X Y A) as [-> | [? | [? _]%andb_prop]]; auto; lia. }
  split; auto; try (intros b B; now apply Rules).
  - intros x y X Y A _ R. destruct (Rules x X) as ([?%block_shape _] & _), (Rules y Y) as ([?%block_shape _] & _ & B).
    specialize (Next x y X Y A). unfold continuesChain in Next.
    assert (1 <= window) by apply T. assert (previous y = round x) by (destruct (recovered y); lia).
    destruct B as (z & Z & N & ?); try lia. rewrite (One x z); auto. rewrite N. unfold nameOf. congruence.
  - intros x y (_ & ? & _)%Rules. lia.
Qed.

Lemma signed_is_newest signed all r b : ByzantineRun bad signed all -> bad (author b) = false ->
  SignerMayAnswer (author b) (all (author b)) r -> Certified bad signed b -> round b <= r.
Proof.
  intros [_ K]%byzantine_invariant Honest (last & State & ?) B.
  destruct (common_signer B B) as (i & (_ & Self & _)%K & _). apply Self, K in Honest as (_ & _ & Last).
  rewrite State in Last. simpl in Last. lia.
Qed.
End Certificates.
