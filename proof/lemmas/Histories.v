(* Facts about stakes and histories. *)
From Coq Require Export Lia ZifyBool.
From Coq Require Import Sorted.
From Quorate Require Export model.Graph.

Lemma same_eq x y : same x y = true <-> x = y.
Proof. destruct x, y; unfold same; simpl. rewrite pair_equal_spec. lia. Qed.

Lemma has_in l a : has l a = true <-> In a l.
Proof.
  unfold has. rewrite existsb_exists. split.
  - intros (x & I & E). apply Nat.eqb_eq in E. congruence.
  - exists a. auto using Nat.eqb_refl.
Qed.

Lemma wanted_in x l : existsb (same x) l = true <-> In x l.
Proof.
  rewrite existsb_exists. split.
  - intros (y & I & E). apply same_eq in E. congruence.
  - exists x. rewrite same_eq. auto.
Qed.

Lemma test_true o p : test o p = true -> exists b, o = Some b /\ p b = true.
Proof. destruct o; simpl; [eauto | discriminate]. Qed.

Lemma none_exists {A} (p : A -> bool) l x : negb (existsb p l) = true -> In x l -> p x = true -> False.
Proof. intros N I P. rewrite (proj2 (existsb_exists p l)) in N; [discriminate | eauto]. Qed.

Section Stake.
Context {C : Committee}.

Lemma stake_more p q : stakeOf q < stakeOf p -> exists m, m < members /\ p m = true /\ q m = false.
Proof.
  unfold stakeOf. induction members as [|k IH]; simpl; intros H; [lia|].
  destruct (p k) eqn:P, (q k) eqn:Q; [|exists k; auto| |]; (destruct IH as (m & ? & ?); [lia | exists m; auto]).
Qed.

Lemma stake_le p q : (forall m, m < members -> p m = true -> q m = true) -> stakeOf p <= stakeOf q.
Proof. intros H. apply Nat.nlt_ge. intros (m & M & P & Q)%stake_more. rewrite H in Q; easy. Qed.

Lemma stake_meet p q : stakeOf p + stakeOf q <= total + stakeOf (fun m => p m && q m).
Proof. unfold total, stakeOf. induction members as [|k IH]; simpl; [lia|]. destruct (p k), (q k); simpl; lia. Qed.

Lemma stake_none : stakeOf (fun _ => false) = 0.
Proof. unfold stakeOf. induction members; auto. Qed.

Lemma stake_some p : 0 < stakeOf p -> exists m, m < members /\ p m = true.
Proof. rewrite <- stake_none at 1. intros (m & ? & ? & _)%stake_more. eauto. Qed.

Lemma overlap_honest bad p q : total + stakeOf bad < stakeOf p + stakeOf q ->
  exists m, m < members /\ p m = true /\ q m = true /\ bad m = false.
Proof.
  intros H. pose proof (stake_meet p q).
  destruct (stake_more (fun m => p m && q m) bad) as (m & ? & [? ?]%andb_prop & ?); [lia | eauto].
Qed.

Lemma overlap p q : total < stakeOf p + stakeOf q -> exists m, m < members /\ p m = true /\ q m = true.
Proof.
  intros H. destruct (overlap_honest (fun _ => false) p q) as (m & ? & ? & ? & _); [rewrite stake_none; lia | eauto].
Qed.

Lemma block_shape b : isBlock b = true -> author b < 2 * members /\ previous b < round b.
Proof. unfold isBlock. lia. Qed.

Lemma member_cases a : a < members /\ memberOf a = a \/ a = members + memberOf a.
Proof. unfold memberOf. destruct (Nat.ltb_spec a members); lia. Qed.
End Stake.

Lemma reaches_weaken {C : Committee} (Old G : block -> Prop) a b : (forall x, Old x -> G x) -> Reaches Old a b -> Reaches G a b.
Proof. induction 2; eauto using reach_self, reach_parent. Qed.

Section History.
Context {C : Committee} {G : block -> Prop} (L : Lawful G).

Definition Has V b := get V (nameOf b) = Some b.
Local Notation Reaches := (Reaches G).

Lemma reaches_trans a b c : Reaches a b -> Reaches b c -> Reaches a c.
Proof. induction 1; eauto using reach_self, reach_parent. Qed.

Lemma found {h V r a b} : View G h V -> get V (r, a) = Some b -> G b /\ round b = r /\ author b = a /\ Has V b.
Proof. intros W E. destruct (part_of _ _ _ W _ _ E) as [? N]. unfold Has. rewrite N. inversion N; subst. auto. Qed.

Lemma counts {h V b} : View G h V -> Has V b -> G b.
Proof. intros W E. apply (found W E). Qed.

Lemma views_same {h h' V V' x b b'} : View G h V -> View G h' V' -> get V x = Some b -> get V' x = Some b' -> b = b'.
Proof. intros W W' [? ?]%W [? ?]%W'. apply (one_block_per_round _ L); congruence. Qed.

Lemma strong_parent a b r : references a b = true -> round b = S r -> In (r, a) (parents b).
Proof. intros R%has_in E. apply in_or_app. left. replace (round b - 1) with r by lia. now apply in_map. Qed.

Lemma parent_below b p : G b -> In p (parents b) ->
  fst p < round b \/ hasRider b = true /\ author b < members /\ fst p = round b /\ snd p = members + author b.
Proof.
  intros F%(well_formed _ L). destruct (block_shape _ F). apply andb_prop in F as [_ F]. rewrite forallb_forall in F.
  intros [(a & <- & _)%in_map_iff | [I%F | [<- | I]]%in_app_or]%in_app_or; simpl; try (left; lia).
  destruct (hasRider b) eqn:R; [|easy]. destruct I as [<- | []]. unfold hasRider in R. simpl. lia.
Qed.

Lemma reaches_below a b : Reaches a b -> G a -> G b /\ (b = a \/ round b < round a \/
  hasRider a = true /\ author a < members /\ round b = round a /\ author b = members + author a).
Proof.
  induction 1 as [|a p b P I _ IH]; intros A; [auto|]. apply parent_below in I; auto. simpl in I.
  destruct (IH P) as [B [-> | ?]]; split; auto. right. lia.
Qed.

Lemma reaches_round a b : Reaches a b -> G a -> round b <= round a.
Proof. intros R A. destruct (reaches_below _ _ R A) as [_ [-> | ?]]; lia. Qed.

Lemma parent_here {h V} a p : View G h V -> Has V a -> G p -> In (nameOf p) (parents a) -> h < round p -> Has V p.
Proof.
  intros W A P I H. destruct (has_parents _ _ _ W _ _ _ A I H) as [q Q]. unfold Has. rewrite Q.
  apply W in Q as [? ?]. f_equal. now apply (one_block_per_round _ L).
Qed.

Definition before (x y : name) := fst y < fst x \/ fst y = fst x /\ snd x < snd y.
Lemma names_in low d x : In x (namesAbove low d) <-> low < fst x <= low + d /\ snd x < 2 * members.
Proof.
  induction d as [|d IH]; cbn [namesAbove]; [simpl; lia|]. rewrite in_app_iff, IH, in_map_iff. split.
  - intros [(a & <- & I%in_seq) | ?]; simpl; lia.
  - destruct x as [r a]; cbn [fst snd]. intros H. destruct (Nat.eq_dec r (low + S d)) as [->|]; [left | right; lia].
    exists a. rewrite in_seq. split; [auto | lia].
Qed.

Lemma names_sorted low d : StronglySorted before (namesAbove low d).
Proof.
  induction d as [|d IH]; cbn [namesAbove]; [constructor|]. generalize (2 * members) as k. intros k. generalize 0 as a.
  induction k; simpl; intros a; auto. constructor; auto. apply Forall_forall. unfold before.
  intros x [(b & <- & I%in_seq)%in_map_iff | I%names_in]%in_app_or; simpl; lia.
Qed.

Lemma search_sound {h V} b : View G h V -> forall names wanted, In b (search V names wanted) ->
  Has V b /\ In (nameOf b) names /\ exists a, G a /\ In (nameOf a) wanted /\ Reaches a b.
Proof.
  intros W. induction names as [|x rest IH]; simpl; intros wanted I; [easy|].
  destruct (existsb (same x) wanted) eqn:E; [destruct (get V x) as [c|] eqn:X|]; try (apply IH in I; tauto).
  apply wanted_in in E. destruct (part_of _ _ _ W _ _ X) as [Gc <-].
  destruct I as [<- | (? & ? & a & ? & [P | [P _]%filter_In]%in_app_or & ?)%IH]; repeat split;
    eauto using reach_self, reach_parent.
Qed.

Lemma search_wanted V b : Has V b -> forall names wanted,
  In (nameOf b) names -> In (nameOf b) wanted -> In b (search V names wanted).
Proof.
  intros B. induction names as [|x rest IH]; simpl; intros wanted N I; [easy|].
  destruct (same x (nameOf b)) eqn:E.
  - apply same_eq in E as ->. apply wanted_in in I. rewrite I, B. now left.
  - destruct N as [N%same_eq | N]; [congruence|]. destruct (if existsb (same x) wanted then _ else _); auto.
    right. apply IH; auto. apply in_or_app. right. apply filter_In. now rewrite E.
Qed.

Lemma search_closed {h V} b p : View G h V -> G b -> Has V p -> In (nameOf p) (parents b) ->
  forall names, StronglySorted before names -> In (nameOf p) names ->
  forall wanted, In b (search V names wanted) -> In p (search V names wanted).
Proof.
  intros W B P I. pose proof (parent_below _ _ B I) as Below. simpl in Below.
  induction 1 as [|x rest _ IH F]; intros N wanted S; [easy|]. rewrite Forall_forall in F. destruct N as [-> | N].
  - exfalso. apply (search_sound _ W) in S as (_ & [[= ? ?] | S%F] & _); [|unfold before in S; simpl in S]; lia.
  - simpl in *. destruct (if existsb (same x) wanted then _ else _); auto.
    right. destruct S as [-> | S]; auto. apply search_wanted; auto using in_or_app.
Qed.

(* The program `history` finds exactly the ancestors above `low`. *)
Lemma history_spec {h V} a low b : View G h V -> h <= low -> Has V a ->
  In b (history V a low) <-> Reaches a b /\ low < round b.
Proof.
  intros W H A. pose proof (counts W A) as Ga. split.
  - intros (_ & N%names_in & c & Gc & [E | []] & R)%(search_sound _ W).
    apply (one_block_per_round _ L) in E as ->; auto. simpl in N. split; [auto | lia].
  - intros [R Low].
    assert (Named : forall p, G p -> Reaches p b -> round p <= round a -> In (nameOf p)
      (namesAbove low (round a - low))).
    { intros p P R'%reaches_round ?; auto. apply names_in. apply (well_formed _ L), block_shape in P. simpl. lia. }
    assert (Start : In a (history V a low)) by (apply search_wanted; simpl; auto).
    enough (forall c, Reaches c b -> In c (history V a low) -> In b (history V a low)) by eauto.
    clear R. induction 1 as [|c p b P I R IH]; auto. intros S. apply IH; auto.
    destruct (search_sound _ W _ _ S) as (Hc & N%names_in & _). pose proof (counts W Hc) as Gc.
    pose proof (reaches_round _ _ R P). pose proof (parent_below _ _ Gc I). simpl in *.
    apply (search_closed c p W); auto using names_sorted; [apply (parent_here c p W) | apply Named]; auto; lia.
Qed.

(* Two replicas find the same list, whatever they lack below their horizons. *)
Lemma history_same {h h' V V'} a low : View G h V -> View G h' V' -> h <= low -> h' <= low -> Has V a -> Has V' a ->
  history V a low = history V' a low.
Proof.
  intros W W' H H' A A'.
  enough (E : forall names wanted, (forall x, In x names -> low < fst x) ->
    (forall x, In x wanted -> low < fst x -> get V x = get V' x) -> search V names wanted = search V' names wanted).
  { apply E; [intros x I%names_in; lia | intros x [<- | []] _; congruence]. }
  induction names as [|x rest IH]; simpl; intros wanted N Same; auto.
  destruct (existsb (same x) wanted) eqn:E; auto. apply wanted_in, Same in E; auto. rewrite <- E.
  destruct (get V x) as [b|] eqn:B; auto. f_equal. apply IH; auto.
  intros p [I | [I _]%filter_In]%in_app_or Low; auto.
  destruct (has_parents _ _ _ W x b p) as [c X], (has_parents _ _ _ W' x b p) as [c' X']; auto; try lia.
  now rewrite X, X', (views_same W W' X X').
Qed.
End History.
