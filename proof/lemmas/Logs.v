(* All replicas pass through the same states, and what follows for their commits. *)
From Quorate Require Export model.Commits lemmas.Slots.

Section Logs.
Context {C : Committee} (T : SoundThresholds).

Lemma step_log {G s t} : Step G s t -> log t = log s \/ exists V b, View G (horizon s) V /\ Has V b /\
  Decided G (ownersAt s) (round b) (author b) Commit /\ newBlocks V s b <> [] /\
  log t = makeCommit s b (history V b (horizon s)) (newBlocks V s b) :: log s.
Proof.
  destruct 1 as [| | |a rest V b _ W B D]; auto. unfold commitSlot. destruct (newBlocks V s b) eqn:F; auto.
  right. exists V, b. apply (found W) in B as (_ & -> & -> & B). rewrite F. now destruct (list_eq_dec _ _ _).
Qed.

Lemma step_grows G s t : Step G s t -> current s <= current t /\ Includes t s.
Proof.
  intros S. split.
  - destruct S; simpl; auto. unfold commitSlot.
    destruct (newBlocks _ _ _); [|destruct (list_eq_dec _ _ _)]; simpl; auto.
  - destruct (step_log S) as [E | (V & b & _ & _ & _ & _ & E)]; [exists [] | eexists [_]]; exact E.
Qed.

Lemma runs_grow G s t : Runs G s t -> current s <= current t /\ Includes t s.
Proof.
  induction 1 as [|t u _ [? [l E]] [? [l' E']]%step_grows]; (split; [lia|]); [now exists [] | exists (l' ++ l)].
  now rewrite E', E, app_assoc.
Qed.

Lemma runs_trans G s t u : Runs G s t -> Runs G t u -> Runs G s u.
Proof. induction 2; eauto using runs_more. Qed.

(** * Agreement *)

Lemma slot_same {G h V V' r a b b'} : Lawful G -> View G h V -> View G h V' ->
  get V (r, a) = Some b -> get V' (r, a) = Some b' -> b' = b /\ history V' b h = history V b h.
Proof.
  intros L W W' B B'. destruct (views_same L W W' B B'). split; auto.
  apply (history_same L b _ W' W); auto; [apply (found W' B') | apply (found W B)].
Qed.

Lemma commit_once {G} s a rest V b t : Lawful G -> todo s = a :: rest -> View G (horizon s) V ->
  get V (current s, a) = Some b -> Decided G (ownersAt s) (current s) a Commit -> Step G s t ->
  t = commitSlot s b (history V b (horizon s)) (newBlocks V s b).
Proof.
  intros L E W B D [E' | a' ? V' b' E' W' B' N | a' ? E' D' | a' ? V' b' E' W' B' _];
    rewrite E in E'; try discriminate E'; injection E' as <- _; unfold newBlocks in *.
  - destruct (slot_same L W W' B B') as [-> <-]. now rewrite N.
  - discriminate (decided_once T L _ _ _ _ D _ D').
  - now destruct (slot_same L W W' B B') as [-> <-].
Qed.

Lemma step_once {G} s t t' : Lawful G -> Step G s t -> Step G s t' -> t = t'.
Proof.
  intros L S S'. pose proof (fun a rest V b => commit_once s a rest V b t L) as Same.
  destruct (id S) as [| | |a rest V b]; [..|symmetry; now apply (commit_once s a rest V b t' L)].
  all: destruct S' as [| | |a' rest' V' b']; [congruence .. | now apply (Same a' rest')].
Qed.

Lemma runs_next {G} s t u : Lawful G -> Step G s t -> Runs G s u -> u = s \/ Runs G t u.
Proof.
  intros L S. induction 1 as [|u v _ [-> | ?] S']; eauto using runs_none, runs_more.
  rewrite (step_once s t v L); auto using runs_none.
Qed.

Lemma runs_linear {G} s t u : Lawful G -> Runs G s t -> Runs G s u -> Runs G t u \/ Runs G u t.
Proof.
  intros L R U. induction R as [|t v _ [R | R] S]; eauto using runs_none, runs_more.
  destruct (runs_next _ _ _ L S R) as [-> | ?]; eauto using runs_none, runs_more.
Qed.

(** * Commit points *)

Lemma sort_in {A} le (x : A) l : In x (sort le l) <-> In x l.
Proof.
  induction l as [|y l IH]; simpl; [easy|]. rewrite <- IH. clear IH.
  induction (sort le l) as [|z t IH]; simpl; [|destruct (le y z); simpl]; tauto.
Qed.

Lemma contains_in {G} l b : Lawful G -> G b -> (forall x, In x l -> G x) -> contains l (nameOf b) = true <-> In b l.
Proof.
  intros L B All. unfold contains. rewrite existsb_exists. split; [|exists b; now rewrite same_eq].
  intros (x & I & E%same_eq). apply (one_block_per_round _ L) in E as ->; auto.
Qed.

(* The covering of the last commit tells a restored replica exactly which blocks above its horizon are ordered. *)
Lemma covering_exact G s b : Lawful G -> G b -> isEmpty b = false -> Runs G initial s -> horizon s < round b ->
  isUnordered (log s) b = false <-> exists a, G a /\ In (nameOf a) (covering (pointOf (log s))) /\ Reaches G a b.
Proof.
  intros L B Full. induction 1 as [|s t _ IH S]; intros H.
  { unfold isUnordered. rewrite Full. simpl. split; [easy | now intros (a & _ & [] & _)]. }
  assert (Low : horizon s < round b) by (apply step_grows in S as [? _]; unfold horizon in *; lia). specialize (IH Low).
  destruct (step_log S) as [-> | (V & a & W & A & _ & _ & ->)]; auto. unfold newBlocks.
  pose proof (fun x => history_spec L a _ x W (le_n _) A) as Spec. apply (counts W) in A.
  set (h := history V a _) in *.
  assert (All : forall x, In x h -> G x) by (intros x [R _]%Spec; now apply (reaches_below L a)).
  set (k := makeCommit _ _ _ _). transitivity (isUnordered (log s) b = false \/ Reaches G a b).
  - assert (K : contains (blocks k) (nameOf b) = true <-> Reaches G a b /\ isUnordered (log s) b = true).
    { rewrite (contains_in _ _ L B); cbn [k makeCommit blocks]; [rewrite sort_in, filter_In, Spec; tauto|].
      intros x [? _]%sort_in%filter_In. auto. }
    clearbody k. clear - K Full. unfold isUnordered in *. rewrite Full in *. simpl in *.
    destruct (contains _ _), (existsb _ _); simpl in *; intuition congruence.
  - rewrite IH. cbn [k makeCommit pointOf hd covering]. split.
    + assert (Self : forall l, In (nameOf a) (l ++ [nameOf a])) by auto using in_elt.
      intros [(c & Gc & I & R) | R]; [|eauto]. destruct (contains h (nameOf c)) eqn:Within.
      * apply (contains_in _ _ L Gc All), Spec in Within as [? _]. eauto 6 using reaches_trans.
      * exists c. repeat split; auto. apply in_or_app. left. apply filter_In. split; auto.
        rewrite Within. apply (reaches_round L) in R; auto. simpl. clear - R Low. lia.
    + intros (c & Gc & [[? _]%filter_In | [N | []]]%in_app_or & R); [eauto|].
      apply (one_block_per_round _ L) in N as ->; auto.
Qed.

(** * Committed blocks *)

(* The block w is in the history of a block with a quorum of votes. *)
Definition Confirmed G w := exists z, G z /\ Voted G (round z) (author z) /\ Reaches G z w.

Lemma new_block_confirmed {G V s b w} : Lawful G -> View G (horizon s) V -> Has V b ->
  Decided G (ownersAt s) (round b) (author b) Commit -> In w (newBlocks V s b) ->
  Confirmed G w /\ horizon s < round w /\ isUnordered (log s) w = true.
Proof.
  intros L W B D [I U]%filter_In. apply (history_spec L b _ w W) in I as [R ?]; auto. split; auto.
  destruct (committed_backed T L _ _ _ _ D eq_refl) as (b' & z & Gb & N & ? & ? & ?).
  apply (one_block_per_round _ L b' b Gb (counts W B)) in N as ->. exists z. eauto using reaches_trans.
Qed.

Lemma committed_later {G s t w} : Lawful G -> Runs G s t -> Committed t w ->
  Committed s w \/ Confirmed G w /\ horizon s < round w.
Proof.
  intros L. induction 1 as [|t u R IH S]; auto. unfold Committed at 1.
  destruct (step_log S) as [-> | (V & b & W & B & D & _ & ->)]; auto.
  intros (k & [<- | K] & I); [right | apply IH; now exists k].
  apply sort_in, (new_block_confirmed L W B D) in I as (? & H & _). split; auto.
  apply runs_grow in R as [R _]. clear - R H. unfold horizon in *. lia.
Qed.

Lemma committed_stays {G s t w} : Runs G s t -> Committed s w -> Committed t w.
Proof. intros [_ [l E]]%runs_grow (k & ? & ?). exists k. rewrite E. auto using in_or_app. Qed.

Lemma committed_before_horizon {G s t w} : Lawful G -> Runs G initial s -> Runs G initial t ->
  round w <= horizon s -> Committed t w -> Committed s w.
Proof.
  intros L S R H K. destruct (runs_linear _ _ _ L S R) as [Later | Earlier]; [|exact (committed_stays Earlier K)].
  destruct (committed_later L Later K) as [? | [_ ?]]; [auto | lia].
Qed.

(** * A graph that grows *)

Lemma view_weaken (G G' : block -> Prop) h h' V : (forall b, G b -> G' b) -> h <= h' -> View G h V -> View G' h' V.
Proof. intros Sub H [P R]. split; [intros x b [? ?]%P; auto | intros; eapply R; eauto; lia]. Qed.

Context (Old G : block -> Prop) (Sub : forall b, Old b -> G b).

Lemma decided_weaken owners : forall r a d, Decided Old owners r a d -> Decided G owners r a d.
Proof.
  apply (decided_ind _ (Decided G owners) (Anchor G owners)); intros;
    eauto using directly, indirectly, anchor_here, anchor_next, anchor_later, view_weaken.
Qed.

Lemma step_weaken s t : Step Old s t -> Step G s t.
Proof.
  destruct 1; [apply next_round | eapply pass_slot | eapply skip_slot | eapply commit_slot];
    eauto using view_weaken, decided_weaken.
Qed.

Lemma runs_weaken s t : Runs Old s t -> Runs G s t.
Proof. induction 1; eauto using runs_none, runs_more, step_weaken. Qed.
End Logs.
