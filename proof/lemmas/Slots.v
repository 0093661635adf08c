(* Each slot has at most one decision, for the slots of members and of riders alike. *)
From Quorate Require Export model.Decisions lemmas.Histories.

Section Slots.
Context {C : Committee} {G : block -> Prop} (T : SoundThresholds) (L : Lawful G).

Definition Held amount (P : block -> Prop) :=
  exists p, amount <= stakeOf p /\ forall m, p m = true -> exists v, G v /\ author v = m /\ P v.
Definition Voted r a := Held quorum (VotesFor r a).
Definition Blamed r a := Held skip (fun v => round v = S r /\ references a v = false).
Definition Made r a := exists b, G b /\ round b = r /\ author b = a.

Lemma voter_never_blames r a v b :
  G v -> G b -> author v = author b -> author b < members -> VotesFor r a v -> round b = S r ->
  references a b = true.
Proof.
  intros Gv Gb A M [[R V] | [R V%has_in]] B.
  - rewrite <- (one_block_per_round _ L v b); auto. unfold nameOf. congruence.
  - assert (F : repeatsVotes v b = true) by (apply (votes_repeated _ L); congruence).
    unfold repeatsVotes in F. rewrite forallb_forall in F. auto.
Qed.

Lemma referenced {h V} b r m : View G h V -> Has V b -> round b = S r -> h < r -> references m b = true ->
  exists p, G p /\ round p = r /\ author p = m /\ Has V p /\ Reaches G b p.
Proof.
  intros W B R H I. apply strong_parent with (r := r) in I; auto.
  destruct (has_parents _ _ _ W _ _ _ B I H) as [p (P & <- & <- & ?)%(found W)]. exists p.
  eauto 8 using reach_self, reach_parent.
Qed.

Lemma anchor_finds_votes {h V} b r a :
  View G h V -> h < r -> Has V b -> 2 + r <= round b -> Voted r a -> decideBy V b r a = Commit.
Proof.
  intros W H B Far (p & Q & Voters). red in T.
  assert (Parents : forall c, Has V c -> 2 <= round c -> quorum <= stakeOf (fun m => references m c)).
  { intros c F%(counts W)%(quorum_of_parents _ L). unfold hasParentQuorum in F. lia. }
  assert (Down : forall k c, Has V c -> round c = k + (2 + r) -> exists d, Has V d /\ round d = 2 + r /\ Reaches G c d).
  { induction k as [|k IH]; intros c Hc R; [eauto using reach_self, reach_parent|].
    destruct (stake_some (fun m => references m c)) as (m & _ & M); [specialize (Parents c Hc); lia|].
    destruct (referenced c (k + (2 + r)) m W) as (e & _ & Re & _ & He & ?); auto; [lia|].
    destruct (IH e He Re) as (d & ? & ? & ?). eauto using reaches_trans. }
  destruct (Down (round b - (2 + r)) b) as (d & D & R & Reach); auto; [lia|].
  unfold decideBy. rewrite leb_correct; auto. specialize (Parents d D).
  pose proof (stake_meet p (fun m => references m d)) as Meet. cbv beta in Meet.
  transitivity (stakeOf (fun m => p m && references m d)); [lia|]. apply stake_le.
  intros m M [(v & ? & ? & ?)%Voters I]%andb_prop.
  destruct (referenced d (S r) m W) as (e & ? & Re & Ae & _ & ?); auto. apply existsb_exists. exists e. split.
  - apply (history_spec L b r e W); auto; [lia|]. split; [eauto using reaches_trans | lia].
  - apply andb_true_intro.
    split; [apply same_eq; unfold nameOf; congruence | apply (voter_never_blames r a v); congruence].
Qed.

Lemma direct_commit {h V r a} : View G h V -> decideDirectly V r a = Commit -> Made r a /\ Voted r a.
Proof.
  intros W. unfold decideDirectly. destruct (test _ _) eqn:E; [intros _ | now destruct (_ || _)].
  apply test_true in E as (b & B%(found W) & Q%leb_complete). split; [exists b; tauto|].
  exists (votes V r a). split; auto.
  intros m [X | X]%orb_prop; apply test_true in X as (v & X%(found W) & ?); exists v; unfold VotesFor; tauto.
Qed.

Lemma next_found V m b d : forall r, nextBlock V m r d = Some b -> exists r', get V (r', m) = Some b.
Proof. induction d; simpl; intros r; [easy|]. destruct (get V (S r, m)) eqn:E; [intros <-|]; eauto. Qed.

Lemma direct_skip {h V r a} : View G h V -> decideDirectly V r a = Skip -> Made r a -> Blamed r a.
Proof.
  intros W D (x & X & <- & <-). unfold decideDirectly in D. destruct (test _ _); [easy|].
  destruct (_ || _) eqn:E; [clear D | easy]. pose proof (member_cases (author x)) as M.
  apply orb_prop in E as [[E | E%leb_complete]%orb_prop | E].
  - exfalso. apply andb_prop in E as [? (y & (Y & ? & ? & _)%(found W) & ?)%test_true].
    pose proof (rider_not_denied _ L x y X Y) as R. unfold deniesRider in R. lia.
  - eexists. split; [exact E|]. intros m (v & F%(found W) & N%negb_true_iff)%test_true. exists v. tauto.
  - exfalso. apply andb_prop in E as [_ (y & [r (Y & _ & ? & _)%(found W)]%next_found & E)%test_true].
    destruct M.
    + pose proof (one_chain _ L x y X Y) as R. unfold continuesChain, leavesOut in *. destruct (recovered y); lia.
    + pose proof (rider_not_denied _ L x y X Y) as R. unfold deniesRider in R. lia.
Qed.

Lemma indirect_commit {h V} b r a : View G h V -> h < r -> Has V b -> decideBy V b r a = Commit ->
  Held link (VotesFor r a) /\ exists x, G x /\ round x = r /\ author x = a /\ Reaches G b x.
Proof.
  intros W H B. unfold decideBy, referenceStake. set (p := fun m => existsb _ _).
  destruct (Nat.leb_spec link (stakeOf p)); [intros _ | easy].
  assert (P : forall m, p m = true ->
    exists v, Has V v /\ author v = m /\ round v = S r /\ references a v = true /\ Reaches G b v).
  { intros m (v & I & [[= ? ?]%same_eq ?]%andb_prop)%existsb_exists. exists v.
    destruct (search_sound _ W _ _ I) as [? _]. apply (history_spec L b r v W) in I as [? _]; auto. lia. }
  split.
  - exists p. split; auto. intros m (v & Gv%(counts W) & ?)%P. exists v. unfold VotesFor. tauto.
  - destruct (stake_some p) as (m & _ & (v & ? & _ & ? & ? & ?)%P); [red in T; lia|].
    destruct (referenced v r a W) as (x & ? & ? & ? & _ & ?); eauto 6 using reaches_trans.
Qed.

Lemma not_both amount r a : link <= amount -> Held amount (VotesFor r a) -> Blamed r a -> False.
Proof.
  intros A (p & ? & P) (q & ? & Q).
  destruct (overlap p q) as (m & M & (v & ? & ? & ?)%P & (b & ? & ? & ? & N)%Q); [red in T; lia|].
  rewrite (voter_never_blames r a v b) in N; congruence.
Qed.

Lemma direct_direct {h h' V V' r a} : View G h V -> View G h' V' ->
  decideDirectly V r a = Commit -> decideDirectly V' r a = Skip -> False.
Proof.
  intros W W' [M Q]%(direct_commit W) B%(direct_skip W'); auto. apply (not_both quorum r a); auto. red in T. lia.
Qed.

Lemma direct_indirect {h h' V V'} b r a : View G h V -> View G h' V' -> h' < r -> Has V' b -> 2 + r <= round b ->
  decideDirectly V r a <> Undecided -> decideDirectly V r a = decideBy V' b r a.
Proof.
  intros W W' H B Far. destruct (decideDirectly V r a) eqn:D; [intros _ .. | easy].
  - symmetry. apply (anchor_finds_votes b r a W'); auto. apply (direct_commit W D).
  - pose proof (indirect_commit b r a W' H B) as I. unfold decideBy in *. destruct (link <=? _); auto.
    destruct I as (Q & x & ?); auto. destruct (not_both link r a); auto. apply (direct_skip W D). exists x. tauto.
Qed.

Context (owners : list nat).
Local Notation Decided := (Decided G owners).
Local Notation Anchor := (Anchor G owners).

Lemma anchor_far {h V r l x b} : View G h V -> Anchor r l x -> get V x = Some b -> Has V b /\ r <= round b.
Proof.
  intros W A E. assert (r <= fst x) by (clear E; induction A; simpl; lia).
  destruct x. apply (found W) in E as (_ & -> & _ & ?). auto.
Qed.

Lemma decided_once : forall r a d, Decided r a d -> forall d', Decided r a d' -> d = d'.
Proof.
  apply (decided_ind _ (fun r a d => forall d', Decided r a d' -> d = d')
    (fun r l x => forall x', Anchor r l x' -> x = x')).
  - intros h V r a W D d' Other. destruct Other as [h' V' r a W' D' | h' V' r a x b W' H B A].
    + destruct (decideDirectly V r a) eqn:E, (decideDirectly V' r a) eqn:E'; try congruence; exfalso;
        [exact (direct_direct W W' E E') | exact (direct_direct W' W E' E)].
    + destruct (anchor_far W' A B). now apply (direct_indirect b r a W W').
  - intros h V r a x b W H B A IH d' Other. destruct (anchor_far W A B).
    destruct Other as [h' V' r a W' D' | h' V' r a x' b' W' H' B' A'].
    + symmetry. now apply (direct_indirect b r a W' W).
    + destruct (anchor_far W' A' B'). apply IH in A' as <-. destruct (views_same L W W' B B').
      unfold decideBy. rewrite (history_same L b r W W'); auto; lia.
  - intros r a rest _ IH x' A. inversion A; subst; auto. now enough (Commit = Skip) by easy; apply IH.
  - intros r a rest x _ IH _ IH' x' A. inversion A; subst; auto. now enough (Skip = Commit) by easy; apply IH.
  - intros r x _ IH x' A. inversion A; subst; auto.
Qed.

(* A committed block is in the history of a block with a quorum of votes. *)
Definition Backed x := exists b z, G b /\ nameOf b = x /\ G z /\ Voted (round z) (author z) /\ Reaches G z b.
Lemma committed_backed : forall r a d, Decided r a d -> d = Commit -> Backed (r, a).
Proof.
  apply (decided_ind _ (fun r a d => d = Commit -> Backed (r, a)) (fun _ _ x => Backed x)); auto.
  - intros h V r a W _ [(b & ? & <- & <-) ?]%(direct_commit W). exists b, b. auto 6 using reach_self.
  - intros h V r a x b W H B A (b' & z & ? & <- & ? & ? & ?) D. destruct (anchor_far W A B).
    apply W in B as [? E]. apply (one_block_per_round _ L) in E as <-; auto.
    apply (indirect_commit b r a W) in D as (_ & y & ? & <- & <- & ?); auto. exists y, z. eauto 7 using reaches_trans.
Qed.
End Slots.
Arguments Voted {C} G.
