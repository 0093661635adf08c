(* The replay on plain lists, for Examples.v. The files in OCaml do the same with hash tables. *)
From Quorate Require Export replay.Actions replay.Laws replay.Ordering.

Section Lists.
Context {C : Committee}.

(* Takes up to this many steps with the view l. *)
Fixpoint advance l steps s :=
  match steps with
  | 0 => s
  | S k => match step (viewOf l) (filter (isUnordered (log s)) l) s with Some t => advance l k t | None => s end
  end.

Lemma advance_runs l k : SoundThresholds -> brokenLaws l = [] -> isClosed l = true ->
  Runs (among l) initial (advance l k initial).
Proof.
  intros T L%lawful_checked Closed. pose proof (fun h => view_checked l l h (incl_refl l) Closed) as W.
  enough (forall s, Runs (among l) initial s -> Runs (among l) initial (advance l k s)) by auto using runs_none.
  induction k as [|k IH]; simpl; intros s R; auto. destruct (step _ _ s) as [t|] eqn:E; auto.
  apply IH, (runs_more _ _ s t R). revert E. apply step_checked; auto.
  intros b B%(counts (W 0)) _. apply eq_true_iff_eq. rewrite (contains_in _ _ L B), filter_In; [tauto|].
  now intros x [? _]%filter_In.
Qed.

(* The blocks that count after these actions in crash mode. It stops at the first action that is not allowed. *)
Fixpoint perform g all (actions : list (nat * action)) :=
  match actions with
  | [] => g
  | (m, e) :: rest =>
    match m <? members, act (get (viewOf g)) all m e with
    | true, Some (new, p) => perform (new ++ g) (update all m p) rest
    | _, _ => g
    end
  end.

Lemma perform_runs actions : forall g all, CrashRun g all -> exists all', CrashRun (perform g all actions) all'.
Proof.
  induction actions as [|[m e] rest IH]; simpl; intros g all R; [eauto|].
  destruct (Nat.ltb_spec m members); [|eauto]. destruct (act _ all m e) as [[new p]|] eqn:A; eauto.
  apply IH, crash_step; auto. revert A. apply act_checked. now intros x b [? ?%same_eq]%find_some.
Qed.

Context (bad : nat -> bool).

Definition isIn (signed : list (nat * block)) m b :=
  existsb (fun x => (fst x =? m) && if block_eq (snd x) b then true else false) signed.
Definition certifiedIn signed := filter (isCertified bad (isIn signed)) (map snd signed).

(* The signatures after these actions in Byzantine mode. *)
Fixpoint performAsSigners signed all (actions : list (nat * action)) :=
  match actions with
  | [] => signed
  | (m, e) :: rest =>
    match actAsSigner (get (viewOf (certifiedIn signed))) bad (isIn signed) all m e with
    | Some (new, p) => performAsSigners (map (pair m) new ++ signed) (update all m p) rest
    | None => signed
    end
  end.

Lemma is_in signed m b : isIn signed m b = true -> In (m, b) signed.
Proof.
  intros ([k x] & ? & [<-%Nat.eqb_eq E]%andb_prop)%existsb_exists. now destruct (block_eq _ b) as [<-|].
Qed.

Lemma certified_in signed b : among (certifiedIn signed) b -> Certified bad signed b.
Proof. intros [_ B]%filter_In. exact (certified_checked _ _ _ (is_in signed) b B). Qed.

Lemma signers_run actions : forall signed all, ByzantineRun bad signed all ->
  exists all', ByzantineRun bad (performAsSigners signed all actions) all'.
Proof.
  induction actions as [|[m e] rest IH]; simpl; intros signed all R; [eauto|].
  destruct (actAsSigner _ _ _ all m e) as [[new p]|] eqn:A; eauto.
  apply IH, byzantine_step; auto. revert A. apply signer_checked; [apply is_in|].
  now intros x b [?%certified_in ?%same_eq]%find_some.
Qed.
End Lists.
