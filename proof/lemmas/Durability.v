(* A disk keeps each committed block in the history of its votes. *)
From Quorate Require Export model.Disks lemmas.Logs.

Section Durability.
Context {C : Committee} (T : SoundThresholds) {G : block -> Prop} (L : Lawful G).

Lemma stores_stays {d e s w} : Runs G initial (saved d) -> Writes G d e -> Runs G initial s -> Committed s w ->
  Stores d w -> Stores e w.
Proof.
  unfold Stores. intros Saved [| |t Later | keep Old] R K [I | I]; simpl; auto.
  - right. exact (committed_stays Later I).
  - destruct (keep w) eqn:E; [left; now apply filter_In | right]. apply (committed_before_horizon T L Saved R); auto.
Qed.

Lemma accepted_stays {d e} : Runs G initial (saved d) -> Writes G d e -> forall x, Accepted G d x -> Accepted G e x.
Proof.
  intros Saved W x [(b & I & <-) | (s & R & H & All)].
  - destruct W as [| | |keep Old]; [left; exists b; simpl; auto ..|]. destruct (keep b) eqn:E.
    + left. exists b. split; auto. now apply filter_In.
    + right. exists (saved d). unfold Stores. simpl. auto.
  - right. exists s. repeat split; auto. intros w K. apply (stores_stays Saved W R K); auto.
Qed.

Lemma disk_invariant {d} : DiskRun G d -> Runs G initial (saved d) /\
  (forall b, In b (blockLog d) -> G b /\ forall x, In x (parents b) -> Accepted G d x) /\
  (forall v, In v (votesCast d) -> forall r a, VotesFor G r a v -> Accepted G d (r, a)).
Proof.
  induction 1 as [|d e _ (Saved & Blocks & Votes) W]; [split; [constructor | easy]|].
  pose proof (accepted_stays Saved W) as Stays. split; [|split].
  - destruct W; simpl; eauto using runs_trans.
  - intros b I. enough (G b /\ forall x, In x (parents b) -> Accepted G d x) as [? ?] by auto.
    destruct W; simpl in I; auto; [destruct I as [<- | ?] | apply filter_In in I as [? _]]; auto.
  - intros v I r a V. apply Stays. clear Stays. destruct W; simpl in I; eauto. destruct I as [<- | ?]; eauto.
Qed.

Lemma history_stored {d s z w} : DiskRun G d -> Runs G initial s -> Committed s w -> Reaches G z w -> G z ->
  Accepted G d (nameOf z) -> Stores d w.
Proof.
  intros (_ & Blocks & _)%disk_invariant R K Reach.
  assert (Cases : forall c, Reaches G c w -> G c -> Accepted G d (nameOf c) -> In c (blockLog d) \/ Stores d w).
  { intros c Below Gc [(b & I & N) | (t & Rt & H & All)].
    - left. rewrite <- (one_block_per_round _ L b c); auto. now apply Blocks.
    - right. apply All, (committed_before_horizon T L Rt R); auto. apply (reaches_round L) in Below; auto.
      simpl in H. lia. }
  induction Reach as [w | z p w P I Reach IH]; intros Z A.
  - destruct (Cases w); auto using reach_self. now left.
  - destruct (Cases z) as [[_ ?]%Blocks|]; eauto using reach_parent.
Qed.

Lemma quorum_stores {s w} : Runs G initial s -> Committed s w ->
  exists p, quorum <= stakeOf p /\ forall m d, p m = true -> KeptDiskSince G w m d -> Stores d w.
Proof.
  intros R K. destruct (committed_later T L R K) as [(k & [] & _) | [(z & Z & (p & Q & P) & Reach) _]].
  exists p. split; auto. intros m d (v & ? & ? & ?)%P [Run Cast]. apply (history_stored Run R K Reach Z).
  destruct (disk_invariant Run) as (_ & _ & Votes). apply (Votes v); eauto.
Qed.
End Durability.
