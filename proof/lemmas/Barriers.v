(* A read barrier waits for each commit of `Old`, the graph at the moment at which the read begins. *)
From Quorate Require Export model.Reads lemmas.Logs.

Section Barriers.
Context {C : Committee} (T : SoundThresholds) (Old G : block -> Prop) (Sub : forall b, Old b -> G b) (L : Lawful G).

Lemma commit_backed s t : Step Old s t -> log t = log s \/ exists z w,
  G z /\ Voted Old (round z) (author z) /\ Reaches G z w /\ horizon s < round w /\ isUnordered (log s) w = true.
Proof.
  assert (L' : Lawful Old) by (destruct L; split; auto).
  intros [? | (V & b & W & B & D & New & _)]%step_log; [auto | right].
  destruct (newBlocks V s b) as [|w rest] eqn:F; [easy|]. pose proof (in_eq w rest) as I. rewrite <- F in I.
  destruct (new_block_confirmed T L' W B D I) as ((z & ? & ? & R) & ? & ?).
  exists z, w. repeat split; auto. now apply (reaches_weaken Old).
Qed.

Lemma vote_weaken r a v : VotesFor Old r a v -> VotesFor G r a v.
Proof. intros [? | (? & ? & z & ? & ? & ?)]; [now left | right]. eauto 8 using reaches_weaken. Qed.

Lemma new_slot_includes w s : Runs Old initial w -> ReachedNewSlot Old G s -> Includes s w.
Proof.
  intros R (t & a & rest & Rt & Rs & E & D & New). enough (X : Runs G w t) by apply (runs_grow _ _ _ (runs_trans _ _ _ _ X Rs)).
  induction R as [|w u _ IH S]; auto. destruct (runs_next T _ _ _ L (step_weaken _ _ Sub _ _ S) IH) as [->|]; auto. exfalso.
  destruct S as [E' | a' ? V b E' W B _ | a' ? E' D' | a' ? V b E' W B _]; rewrite E in E'; try discriminate E'; injection E' as <- _.
  1,3: apply W in B as [? ?]; now apply (New b).
  discriminate (decided_once T L _ _ _ _ D _ (decided_weaken _ _ Sub _ _ _ _ D')).
Qed.

Context (V : view) (s : state) (W : View G (horizon s) V).
Context (bad : nat -> bool) (Few : stakeOf bad <= byzantine) (Passed : PassedBarrier Old bad V s).

Lemma barrier_waits z w : G z -> Voted Old (round z) (author z) -> Reaches G z w -> horizon s < round w ->
  isUnordered (log s) w = true -> False.
Proof.
  intros Z (p & Q & P) R H U. pose proof (reaches_round L _ _ R Z).
  assert (Voted G (round z) (author z)) by (exists p; split; auto; intros m (v & ? & ? & ?%vote_weaken)%P; eauto).
  assert (Waits : forall b x, Has V b -> G x -> round x = round z -> author x = author z -> Reaches G b x ->
    negb (existsb (isUnordered (log s)) (history V b (horizon s))) = true -> False).
  { intros b x B X ? ? R' N. rewrite (one_block_per_round _ L x z) in R'; auto; [|unfold nameOf; congruence].
    apply (none_exists _ _ w N); auto. apply (history_spec L b _ w W); eauto using reaches_trans. }
  destruct Passed as (q & Enough & Answers).
  destruct (overlap_honest bad p q) as (m & M & (v & Ov & <- & Vote)%P & Asked & Honest); [red in T; lia|].
  destruct (Answers _ Asked) as (r & Sat & New).
  specialize (New Honest v Ov eq_refl). apply vote_weaken in Vote. assert (round z <= round v).
  { destruct Vote as [? | (_ & _ & x & _ & [= <- _] & ?)]; [lia | apply (reaches_round L); auto]. }
  apply orb_prop in Sat as [? | (b & (Gb & Rb & Ab & B)%(found W) & [Own Listed]%andb_prop)%test_true]; [lia|].
  destruct (Nat.eq_dec window 1) as [One | Many].
  2: { apply (Waits b z); auto. apply (votes_reach_later_blocks T L z b Many W); auto; [lia | right].
    exists v. repeat split; auto; lia. }
  assert (round b = round z \/ round b = S (round z) \/ 2 + round z <= round b) as [E | [E | E]] by lia.
  - assert (b = v) as -> by (apply (one_block_per_round _ L); auto; unfold nameOf; f_equal; lia).
    destruct Vote as [[_ [[? _] | [_ I%has_in]]] | [? _]]; [lia | | easy]. rewrite forallb_forall in Listed.
    apply Listed, test_true in I as (x & (? & ? & ? & ?)%(found W) & ?). apply (Waits x x); auto using reach_self. lia.
  - destruct (referenced b (round z) (author z) W) as (x & ? & ? & ? & _ & ?); auto; [lia | | now apply (Waits b x)].
    apply (voter_never_blames L (round z) _ v); auto. lia.
  - destruct (indirect_commit T L b (round z) (author z) W) as (_ & x & ? & ? & ? & ?); auto;
      [lia | | now apply (Waits b x)].
    apply (anchor_finds_votes T L _ _ _ W); auto; [lia | lia | now exists z].
Qed.

Lemma read_includes t : Runs G initial s -> Runs Old initial t -> Includes s t.
Proof.
  intros R. induction 1 as [|t u Rt IH S]; [apply (runs_grow _ _ _ R)|].
  destruct (commit_backed _ _ S) as [E | (z & w & Z & Q & Reach & H & U)]; [unfold Includes; now rewrite E|].
  assert (Runs G u s \/ Runs G s t) as [[_ ?]%runs_grow | [? [l E]]%runs_grow]; auto.
  { destruct (runs_linear T _ _ _ L R (runs_weaken _ _ Sub _ _ Rt)) as [|R']; auto.
    destruct (runs_next T _ _ _ L (step_weaken _ _ Sub _ _ S) R') as [<-|]; auto using runs_none. }
  destruct (barrier_waits z w); auto; [unfold horizon in *; lia|].
  unfold isUnordered in *. rewrite E, existsb_app in U. clear - U. lia.
Qed.
End Barriers.
