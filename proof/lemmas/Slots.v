(* Each slot has at most one decision, for the slots of members and of riders alike. *)
From Quorate Require Export model.Decisions lemmas.Histories.

Section Slots.
Context {C : Committee} {G : block -> Prop} (T : SoundThresholds) (L : Lawful G).

Definition Held amount (P : block -> Prop) :=
  exists p, amount <= stakeOf p /\ forall m, p m = true -> exists v, G v /\ author v = m /\ P v.
Definition Voted r a := Held quorum (VotesFor G r a).
Definition Blamed r a := Held skip (fun v => round v = S r /\ references a v = false).
Definition Made r a := exists b, G b /\ round b = r /\ author b = a.

Lemma parent_found {h V} b x : View G h V -> Has V b -> In x (parents b) -> h < fst x ->
  exists p, Has V p /\ round p = fst x /\ author p = snd x /\ Reaches G b p.
Proof.
  intros W B I H. destruct x as [r a], (has_parents _ _ _ W _ _ _ B I H) as [p (P & <- & <- & ?)%(found W)]. exists p.
  eauto 8 using reach_self, reach_parent.
Qed.

(** * One open round *)

Lemma voter_never_blames r a v b : window = 1 ->
  G v -> G b -> author v = author b -> author b < members -> VotesFor G r a v -> round b = S r ->
  references a b = true.
Proof.
  intros One Gv Gb A M [[_ [[R V] | [R V%has_in]]] | [[] _]] B; [..|easy].
  - rewrite <- (one_block_per_round _ L v b); auto. unfold nameOf. congruence.
  - assert (F : repeatsVotes v b = true) by (apply (votes_repeated _ L); congruence).
    unfold repeatsVotes in F. rewrite forallb_forall in F. auto.
Qed.

Lemma referenced {h V} b r m : View G h V -> Has V b -> round b = S r -> h < r -> references m b = true ->
  exists p, G p /\ round p = r /\ author p = m /\ Has V p /\ Reaches G b p.
Proof.
  intros W B R H I. apply strong_parent with (r := r) in I; auto.
  destruct (parent_found b _ W B I H) as (p & P & ?). exists p. apply (counts W) in P as ?. tauto.
Qed.

Lemma anchor_finds_references {h V} b r a : window = 1 ->
  View G h V -> h < r -> Has V b -> 2 + r <= round b -> Voted r a -> link <= referenceStake (history V b r) r a.
Proof.
  intros One W H B Far (p & Q & Voters). red in T.
  assert (Parents : forall c, Has V c -> 2 <= round c -> quorum <= stakeOf (fun m => references m c)).
  { intros c F%(counts W)%(quorum_of_parents _ L) ?. unfold hasParentQuorum in F.
    transitivity (stakeOf (hasRecentParent c)); [lia|]. apply stake_le.
    intros m _ [? | (x & _ & ?)%existsb_exists]%orb_prop; [auto | lia]. }
  assert (Down : forall k c, Has V c -> round c = k + (2 + r) -> exists d, Has V d /\ round d = 2 + r /\ Reaches G c d).
  { induction k as [|k IH]; intros c Hc R; [eauto using reach_self, reach_parent|].
    destruct (stake_some (fun m => references m c)) as (m & _ & M); [specialize (Parents c Hc); lia|].
    destruct (referenced c (k + (2 + r)) m W) as (e & _ & Re & _ & He & ?); auto; [lia|].
    destruct (IH e He Re) as (d & ? & ? & ?). eauto using reaches_trans. }
  destruct (Down (round b - (2 + r)) b) as (d & D & R & Reach); auto; [lia|].
  specialize (Parents d D).
  pose proof (stake_meet p (fun m => references m d)) as Meet. cbv beta in Meet.
  transitivity (stakeOf (fun m => p m && references m d)); [lia|]. apply stake_le.
  intros m M [(v & ? & ? & ?)%Voters I]%andb_prop.
  destruct (referenced d (S r) m W) as (e & ? & Re & Ae & _ & ?); auto. apply existsb_exists. exists e. split.
  - apply (history_spec L b r e W); auto; [lia|]. split; [eauto using reaches_trans | lia].
  - apply andb_true_intro.
    split; [apply same_eq; unfold nameOf; congruence | apply (voter_never_blames r a v); congruence].
Qed.

(** * A window *)

Lemma recent_parent {h V} b m : View G h V -> Has V b -> h + window < round b -> hasRecentParent b m = true ->
  exists p, Has V p /\ author p = m /\ round p < round b <= round p + window /\ Reaches G b p.
Proof.
  intros W B H [I | (x & I & ?)%existsb_exists]%orb_prop; red in T.
  - destruct (referenced b (round b - 1) m W) as (p & ?); auto; try lia. exists p. intuition lia.
  - destruct (parent_found b x W) as (p & ?); auto; try lia. exists p. intuition lia.
Qed.

(* The block c is a vote for z, or a later block of a voter. *)
Definition FollowsVote z c :=
  exists v, G v /\ VotesFor G (round z) (author z) v /\ author v = author c /\ author c < members /\ round v <= round c.

(* The lemma of window/window.ts. *)
Lemma votes_reach_later_blocks {h V} z c : window <> 1 -> View G h V -> G z -> h < round z -> Voted (round z) (author z) ->
  Has V c -> 2 * window + round z <= round c \/ FollowsVote z c -> Reaches G c z.
Proof.
  intros Many W Z H (p & Q & Voters). red in T. remember (round c) as n eqn:N. revert c N.
  induction n as [n IH] using lt_wf_ind. intros c -> Hc.
  assert (Far : 2 * window + round z <= round c -> Reaches G c z).
  { intros Far. pose proof (quorum_of_parents _ L c (counts W Hc)) as Parents. unfold hasParentQuorum in Parents.
    destruct (overlap p (hasRecentParent c)) as (m & M & (v & Gv & A & Vote)%Voters & Recent); [lia|].
    destruct (recent_parent c m W) as (e & He & ? & ? & ?); auto; [lia|]. apply (reaches_trans c e); auto.
    apply (IH (round e)); auto; [lia | right]. exists v. repeat split; auto; try congruence.
    destruct Vote as [[? _] | (_ & ? & _)]; lia. }
  intros [? | (v & Gv & Vote & A & M & R)]; auto.
  destruct (id Vote) as [[? _] | (_ & _ & x & X & ->%(one_block_per_round _ L x z X Z) & Reach)]; [easy|].
  pose proof (reaches_round L _ _ Reach Gv). destruct (Nat.eq_dec (round v) (round c)).
  { rewrite <- (one_block_per_round _ L v c Gv (counts W Hc)); auto. unfold nameOf. congruence. }
  pose proof (one_chain _ L v c Gv (counts W Hc) A M) as Chain. unfold continuesChain in Chain.
  destruct (recovered c); [apply Far; lia|]. destruct (block_shape _ (well_formed _ L c (counts W Hc))).
  destruct (parent_found c (previous c, memberOf (author c)) W) as (e & He & Re & Ae & ?); auto; simpl; try lia.
  { unfold parents. auto using in_or_app, in_eq. }
  simpl in Re, Ae. destruct (member_cases (author c)); [|lia]. apply (reaches_trans c e); auto.
  apply (IH (round e)); auto; [lia | right]. exists v. repeat split; auto; lia.
Qed.

Lemma chain_reaches {h V} z : View G h V -> G z -> forall depth v x, In x (parents v) ->
  leadsTo V (nameOf z) depth x = true -> Reaches G v z.
Proof.
  intros W Z. induction depth as [|d IH]; intros v x I [->%same_eq | Next]%orb_prop; eauto using reach_self, reach_parent;
    [easy|].
  apply test_true in Next as (b & [B <-]%(part_of _ _ _ W) & Next). apply (reach_parent G v b); auto.
  revert Next. apply IH. unfold parents. auto using in_or_app, in_eq.
Qed.

(** * Both *)

Lemma direct_commit {h V r a} : View G h V -> decideDirectly V r a = Commit -> Made r a /\ Voted r a.
Proof.
  intros W. unfold decideDirectly. destruct (test _ _) eqn:E; [intros _ | now destruct (_ || _)].
  apply test_true in E as (b & (B & <- & <- & _)%(found W) & Q%leb_complete). split; [now exists b|].
  eexists. split; [exact Q|]. unfold votes, VotesFor. destruct (Nat.eqb_spec window 1); intros m [X | X]%orb_prop.
  1-2: apply test_true in X as (v & X%(found W) & ?); exists v; tauto.
  - exists b. split; [|split]; auto; [lia | right]. repeat split; auto; [lia | eauto using reach_self].
  - apply existsb_exists in X as (k & K%in_seq & (v & (? & ? & ? & _)%(found W) & X)%test_true).
    apply existsb_exists in X as (x & I & [_ X]%andb_prop). exists v. split; [|split]; auto. right.
    repeat split; auto; [lia|]. exists b. repeat split; auto. exact (chain_reaches b W B _ v x I X).
Qed.

Lemma anchor_finds_votes {h V} b r a :
  View G h V -> h < r -> Has V b -> 2 * window + r <= round b -> Made r a -> Voted r a -> decideBy V b r a = Commit.
Proof.
  intros W H B Far (z & Z & <- & <-) Votes. unfold decideBy. enough (isLinked V b (round z) (author z) = true) as -> by auto.
  unfold isLinked. destruct (Nat.eqb_spec window 1) as [One | Many].
  - apply leb_correct, (anchor_finds_references b _ _ One W); auto. lia.
  - apply existsb_exists. exists z. split; [|now apply same_eq]. apply (history_spec L b _ z W); auto; [lia|].
    split; [apply (votes_reach_later_blocks z b Many W); auto | lia].
Qed.

Lemma next_found V m b d : forall r, nextBlock V m r d = Some b -> exists r', get V (r', m) = Some b.
Proof. induction d; simpl; intros r; [easy|]. destruct (get V (S r, m)) eqn:E; [intros <-|]; eauto. Qed.

Lemma direct_skip {h V r a} : View G h V -> decideDirectly V r a = Skip -> Made r a -> window = 1 /\ Blamed r a.
Proof.
  intros W D (x & X & <- & <-). unfold decideDirectly in D. destruct (test _ _); [easy|].
  destruct (_ || _) eqn:E; [clear D | easy]. pose proof (member_cases (author x)) as M.
  apply orb_prop in E as [[E | [One%Nat.eqb_eq E%leb_complete]%andb_prop]%orb_prop | E].
  - exfalso. apply andb_prop in E as [? (y & (Y & ? & ? & _)%(found W) & ?)%test_true].
    pose proof (rider_not_denied _ L x y X Y) as R. unfold deniesRider in R. lia.
  - split; auto. eexists. split; [exact E|]. intros m (v & F%(found W) & N%negb_true_iff)%test_true. exists v. tauto.
  - exfalso. apply andb_prop in E as [_ (y & [r (Y & _ & ? & _)%(found W)]%next_found & E)%test_true].
    destruct M.
    + pose proof (one_chain _ L x y X Y) as R. unfold continuesChain, leavesOut in *. destruct (recovered y); lia.
    + pose proof (rider_not_denied _ L x y X Y) as R. unfold deniesRider in R. lia.
Qed.

Lemma indirect_commit {h V} b r a : View G h V -> h < r -> Has V b -> decideBy V b r a = Commit ->
  (window = 1 -> Held link (VotesFor G r a)) /\ exists x, G x /\ round x = r /\ author x = a /\ Reaches G b x.
Proof.
  intros W H B. unfold decideBy, isLinked, referenceStake. destruct (Nat.eqb_spec window 1) as [One | Many].
  2: { destruct (contains _ _) eqn:E; [intros _ | easy]. split; [easy|].
    apply existsb_exists in E as (x & I & [= ? ?]%same_eq). destruct (search_sound _ W _ _ I) as [?%(counts W) _].
    apply (history_spec L b _ x W) in I as [? _]; auto; [now exists x | lia]. }
  set (p := fun m => existsb _ _).
  destruct (Nat.leb_spec link (stakeOf p)); [intros _ | easy].
  assert (P : forall m, p m = true ->
    exists v, Has V v /\ author v = m /\ round v = S r /\ references a v = true /\ Reaches G b v).
  { intros m (v & I & [[= ? ?]%same_eq ?]%andb_prop)%existsb_exists. exists v.
    destruct (search_sound _ W _ _ I) as [? _]. apply (history_spec L b r v W) in I as [? _]; auto. lia. }
  split.
  - intros _. exists p. split; auto. intros m (v & Gv%(counts W) & ?)%P. exists v. unfold VotesFor. tauto.
  - destruct (stake_some p) as (m & _ & (v & ? & _ & ? & ? & ?)%P); [red in T; lia|].
    destruct (referenced v r a W) as (x & ? & ? & ? & _ & ?); eauto 6 using reaches_trans.
Qed.

Lemma not_both amount r a : window = 1 -> link <= amount -> Held amount (VotesFor G r a) -> Blamed r a -> False.
Proof.
  intros One A (p & ? & P) (q & ? & Q).
  destruct (overlap p q) as (m & M & (v & ? & ? & ?)%P & (b & ? & ? & ? & N)%Q); [red in T; lia|].
  rewrite (voter_never_blames r a v b) in N; congruence.
Qed.

Lemma direct_direct {h h' V V' r a} : View G h V -> View G h' V' ->
  decideDirectly V r a = Commit -> decideDirectly V' r a = Skip -> False.
Proof.
  intros W W' [M Q]%(direct_commit W) [One B]%(direct_skip W'); auto. apply (not_both quorum r a); auto. red in T. lia.
Qed.

Lemma direct_indirect {h h' V V'} b r a : View G h V -> View G h' V' -> h' < r -> Has V' b ->
  2 * window + r <= round b -> decideDirectly V r a <> Undecided -> decideDirectly V r a = decideBy V' b r a.
Proof.
  intros W W' H B Far. destruct (decideDirectly V r a) eqn:D; [intros _ .. | easy].
  - symmetry. apply (anchor_finds_votes b r a W'); auto; apply (direct_commit W D).
  - pose proof (indirect_commit b r a W' H B) as I. unfold decideBy in *. destruct (isLinked _ _ _ _); auto.
    destruct I as (Q & x & ?); auto. destruct (direct_skip W D); [exists x; tauto|]. destruct (not_both link r a); auto.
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
      unfold decideBy, isLinked. rewrite (history_same L b r W W'), (history_same L b (r - 1) W W'); auto; lia.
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
