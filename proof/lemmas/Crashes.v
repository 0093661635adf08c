(* Each run in crash mode gives a lawful graph. *)
From Quorate Require Export lemmas.Recoveries.

Section Crashes.
Context {C : Committee} (T : SoundThresholds).
Implicit Types G H : block -> Prop.

Fixpoint Chain before l := match l with [] => True | b :: rest => Follows before b /\ Chain b rest end.
Lemma chain_append b l : forall d, Chain d l -> Follows (fold_left (fun _ x => x) l d) b -> Chain d (l ++ [b]).
Proof. induction l; simpl; intuition. Qed.

(* What the state of member m says of x, one of its blocks or riders. A rider above the durable block lies directly
   above it, and the next block to become durable lists it or has the flag `restarted`. *)
Definition Covers G m p x :=
  match phaseOf p with
  | Active => x = durable p /\ author x = m \/ round x < round (durable p) \/ author x = members + m /\
      (round x = round (durable p) \/ round x = S (round (durable p)) /\ 0 < round (durable p) /\
        match written p with
        | [] => hasMadeBlock p = false
        | b :: _ => restarted b = true \/ round b = round x /\ hasRider b = true
        end)
  | Asking answers => Bounded G (fun _ => false) answers (round x)
  | Rejoining highest => round x <= highest + window
  end.
Definition Queued p :=
  match phaseOf p, written p with
  | Active, l => Chain (durable p) l /\ (hasMadeBlock p = true -> l = [] -> 0 < round (durable p))
  | _, [] => True
  | Asking _, _ => False
  | Rejoining highest, b :: rest => recovered b = true /\ firstSafeRound highest <= round b /\ Chain b rest
  end.
Definition Own m x := author x = m \/ author x = members + m.
Definition Keeps G m p :=
  (forall b, In b (written p) -> Fit G b /\ author b = m) /\ Queued p /\ forall x, G x -> Own m x -> Covers G m p x.

(* The new block or rider b of member m contradicts none of its earlier ones. *)
Definition After m x b := author b = members + m /\ round x < round b \/ author b = m /\
  (author x = m /\ continuesChain (round x) b = true /\ (round b = S (round x) -> repeatsVotes x b = true) \/
   author x = members + m /\ round x <= round b /\ deniesRider (round x) b = false).

Lemma lawful_add g m b : Lawful (among g) -> m < members -> Fit (among g) b -> Own m b ->
  (forall x, In x g -> Own m x -> After m x b) -> Lawful (among (b :: g)).
Proof.
  intros L M (Form & Parents & _) O A.
  assert (Later : forall x, In x g -> author x = author b -> round x < round b).
  { intros x X E.
    destruct (A x X) as [[_ ?] | [B [(_ & [?%Nat.ltb_lt _]%andb_prop & _) | [? _]]]]; auto; unfold Own in *; lia. }
  assert (Next : forall x, In x g -> author x = author b -> author b < members ->
    continuesChain (round x) b = true /\ (round b = S (round x) -> repeatsVotes x b = true)).
  { intros x X E B. destruct (A x X) as [[? _] | [? [[_ ?] | [? _]]]]; auto; unfold Own in *; lia. }
  split; try (intros x [<- | X]; auto; now apply L); clear Form Parents; intros x y [<- | X] [<- | Y];
    try (now apply L); auto; try (clear - M; lia); try (intros; now apply Next).
  - intros [= ? ?]. specialize (Later y Y). lia.
  - intros [= ? ?]. specialize (Later x X). lia.
  - specialize (Later y Y). lia.
  - specialize (Later y Y). lia.
  - intros E. unfold Own in *. destruct (A y Y) as [[_ R] | [? _]]; [lia | | lia]. clear - R.
    unfold deniesRider, leavesOut. lia.
  - intros E. destruct (block_shape _ (well_formed _ L x X)). unfold Own in *.
    destruct (A x X) as [[? _] | [? [[? _] | (_ & _ & ?)]]]; auto; lia.
Qed.

Lemma new_block_contradicts_nothing G all m p b q : m < members -> Keeps G m p -> Acts G all m p [b] q ->
  Fit G b /\ Own m b /\ forall x, G x -> Own m x -> After m x b.
Proof.
  intros M (W & Q & K) A. remember [b] as new eqn:E. unfold Own, After, Covers, Queued in *.
  destruct A; try discriminate E; injection E as ->; simpl in *.
  - split; [|split]; auto. intros x X O. left. destruct (K x X O) as [[-> ?] | ?]; lia.
  - destruct (W b) as [F B]; auto. split; [|split]; auto. destruct F as [F%block_shape _].
    intros x X O. specialize (K x X O). right. unfold continuesChain, deniesRider, leavesOut. destruct f; [|easy|].
    + destruct Q as [[(? & -> & ?) _] _], K as [[-> ?] | ?]; lia.
    + destruct Q as (-> & ? & _). unfold firstSafeRound in *. assert (1 <= window) by apply T. lia.
Qed.

Lemma durable_is_newest G m p x : m < members -> Keeps G m p -> phaseOf p = Active -> G x -> author x = m ->
  round x <= round (durable p).
Proof.
  intros M (_ & _ & K) P X A. specialize (K x X (or_introl A)). red in K. rewrite P in K.
  destruct K as [[-> _] | [? | [? _]]]; lia.
Qed.

Lemma keeps_acting g all m p new q : m < members -> (forall x, In x g -> Fit (among g) x) ->
  (forall k, k < members -> Keeps (among g) k (all k)) -> Keeps (among g) m p -> Acts (among g) all m p new q ->
  Keeps (among (new ++ g)) m q.
Proof.
  intros M Fits Others Keep A. pose proof A as Acted. pose proof Keep as (W & Q & K).
  assert (Grow : forall b, Fit (among g) b -> Fit (among (new ++ g)) b).
  { intros b. apply fit_grows. unfold among. auto using in_or_app. }
  unfold Keeps, Queued, Covers in W, Q, K |- *.
  destruct A as [[f d l made] b F B May | d made rider b | f d b rest made | | | k r ? ? ? ? [? ->] | ];
    simpl in W, Q, K, Grow |- *;
    (split; [try easy | split; [try easy|]]).
  - intros x [? | [<- | []]]%in_app_or; auto.
  - unfold MayMake, newest in May. simpl in May. destruct f; [|easy|].
    + split; [apply chain_append; tauto | now destruct l].
    + destruct l; simpl in *; intuition auto using chain_append.
  - intros x X O. specialize (K x X O). destruct f, l; auto. unfold MayMake, newest in May. simpl in *. tauto.
  - intros x [<- | []]. auto.
  - intros x [<- | X] O; [right; right; intuition | destruct (K x X O); [auto | right; lia]].
  - intros x I. destruct (W x); auto.
  - destruct (W b) as [[F%block_shape _] _]; auto. split; [destruct f; tauto | lia].
  - destruct (W b) as [_ B]; auto. intros x [<- | X] O; auto. right.
    apply (new_block_contradicts_nothing _ _ _ _ _ _ M Keep) in Acted as (_ & _ & Af). specialize (Af x X O).
    unfold After, continuesChain in Af.
    assert (round x < round b \/ author x = members + m /\ round x = round b) by (clear - Af B M; lia). tauto.
  - intros x X O. specialize (K x X O). tauto.
  - auto using bounded_start.
  - intros x X O. apply bounded_hear; auto. intros v ? ? _. apply (durable_is_newest (among g) k); auto.
  - intros x X O. eapply (lost_rounds_bounded T); [| eassumption | now apply K]. rewrite stake_none. lia.
Qed.

Lemma crash_invariant g all : CrashRun g all ->
  Lawful (among g) /\ (forall x, In x g -> Fit (among g) x) /\ forall m, m < members -> Keeps (among g) m (all m).
Proof.
  induction 1 as [|g all m new p _ (L & Fits & K) M A]; [now repeat split|].
  pose proof (keeps_acting _ _ _ _ _ _ M Fits K (K m M) A) as Self. unfold update.
  assert (new = [] \/ exists b, new = [b]) as [-> | [b ->]] by (destruct A; eauto).
  - split; [|split]; auto. intros k ?. destruct (Nat.eqb_spec k m) as [->|]; auto.
  - apply (new_block_contradicts_nothing _ _ _ _ _ _ M (K m M)) in A as (F & O & A).
    assert (Sub : forall x, among g x -> among ([b] ++ g) x) by now right.
    split; [now apply (lawful_add g m) | split]; [intros x [<- | ?]; apply (fit_grows _ _ _ Sub); auto|].
    intros k Mk. destruct (Nat.eqb_spec k m) as [->|]; auto. destruct (K k Mk) as (W & Q & Cov). split; [|split]; auto.
    + intros x [? ?]%W. eauto using fit_grows.
    + intros x [<- | X] O'; [unfold Own in *; lia|]. specialize (Cov x X O'). unfold Covers in *.
      destruct (phaseOf (all k)); eauto using bounded_grows.
Qed.
End Crashes.
