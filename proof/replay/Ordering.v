(* Programs that decide slots, make commits and check read barriers. The replay runs them beside the engine. The lemmas
   show that they do only what the model allows. *)
From Quorate Require Export model.Reads lemmas.Logs.

Section Ordering.
Context {C : Committee}.

(** * Decisions: `Decider.#evaluate`. A row has the decisions on the members' slots of one round. *)

Fixpoint anchorIn r (row : list (nat * decision)) (later : option name) :=
  match row with
  | [] => later
  | (a, Commit) :: _ => Some (r, a)
  | (_, Skip) :: rest => anchorIn r rest later
  | (_, Undecided) :: _ => None
  end.

Fixpoint anchorFrom r rows := match rows with [] => None | row :: rest => anchorIn r row (anchorFrom (S r) rest) end.

Definition decideIndirectly V rowsAbove r a :=
  match skipn (2 * window - 1) rowsAbove with
  | row :: rest =>
    match anchorFrom (2 * window + r) (filter (fun slot => mayAnchor a (fst slot)) row :: rest) with
    | Some x => match get V x with Some b => decideBy V b r a | None => Undecided end
    | None => Undecided
    end
  | [] => Undecided
  end.

Definition decideWith V rowsAbove r a :=
  match decideDirectly V r a with Undecided => decideIndirectly V (rowsAbove tt) r a | d => d end.

Fixpoint evaluate V owners r depth :=
  match depth with
  | 0 => []
  | S d => let rows := evaluate V owners (S r) d in
    map (fun a => (a, decideWith V (fun _ => rows) r a)) (rotation owners r) :: rows
  end.

Definition decide V owners r a := decideWith V (fun _ => evaluate V owners (S r) (top V - r)) r a.

(** * Commits. `unordered` is the list `Committer.unordered`, which spares a search of the log. *)

(* `Committer.#cannotOrderAnything` (rules 8 and 34). It spares most slots a search of their history. *)
Definition cannotOrderAnything unordered b :=
  isEmpty b && negb (existsb (fun x => round x <? round b) unordered) &&
  negb (hasRider b && contains unordered (round b, members + author b)).

(* The blocks of b's history `reached` that wait for a commit. A replica that catches up has thousands of waiting blocks
   in later rounds, so these are left out before each block of the history is looked up. *)
Definition waitingIn unordered b reached :=
  let early := filter (fun x => round x <=? round b) unordered in filter (fun x => contains early (nameOf x)) reached.

(* Passes one slot, or returns None if the replica must wait. *)
Definition step V unordered s :=
  match todo s with
  | [] => Some (enter (S (current s)) (log s))
  | a :: _ =>
    if test (get V (current s, a)) (cannotOrderAnything unordered) then Some (pass s (log s))
    else match decide V (ownersAt s) (current s) a, get V (current s, a) with
      | Skip, _ => Some (pass s (log s))
      | Commit, Some b => let reached := history V b (horizon s) in
        Some (commitSlot s b reached (waitingIn unordered b reached))
      (* `Committer.#hasUnorderedHistory`. *)
      | Undecided, Some b =>
        if isEmpty b then match waitingIn unordered b (history V b (horizon s)) with [] => Some (pass s (log s)) | _ => None end
        else None
      | _, _ => None
      end
  end.

(** * Reads *)

(* `heads` has the newest round of each member when the read began, and `answers` the rounds that it has named since. *)
Definition passesBarrier (heads : nat -> nat) (bad : nat -> bool) (answers : nat -> list nat) V s :=
  readQuorum <=? stakeOf (fun m => existsb (fun r => (bad m || (heads m <=? r)) && isSatisfied V s m r) (answers m)).

(* The slot x, which the replica has reached, is committed, and its block did not exist when the read began. *)
Definition isNewSlot (heads : nat -> nat) V (x : name) :=
  (heads (snd x) <? fst x) && match decideDirectly V (fst x) (snd x) with Commit => true | _ => false end.

(** * The programs keep to the model *)

Context {G : block -> Prop}.

Section Decide.
Context (Open : 1 <= window) (owners : list nat).
Local Notation Decided := (Decided G owners).
Local Notation Anchor := (Anchor G owners).

Definition Justified r a d := d <> Undecided -> Decided r a d.
Definition Row r l (row : list (nat * decision)) :=
  exists d, row = map (fun a => (a, d a)) l /\ forall a, Justified r a (d a).
Fixpoint Rows r rows :=
  match rows with [] => True | row :: rest => Row r (rotation owners r) row /\ Rows (S r) rest end.

Lemma anchor_in_sound r l row later x : Row r l row -> (later = Some x -> Anchor r [] x) ->
  anchorIn r row later = Some x -> Anchor r l x.
Proof.
  intros (d & -> & J) Later. induction l as [|a l IH]; simpl; auto. specialize (J a).
  destruct (d a); [intros [= <-]; apply anchor_here | intros; apply anchor_next; auto | easy]; now apply J.
Qed.

Lemma anchor_from_sound x rows : forall r, Rows r rows -> anchorFrom r rows = Some x -> Anchor r (rotation owners r) x.
Proof. induction rows; simpl; [easy|]. intros r [? ?]. apply anchor_in_sound; auto using anchor_later. Qed.

Lemma later_rows k : forall r rows, Rows r rows -> Rows (k + r) (skipn k rows).
Proof. induction k as [|k IH]; intros r [|row rest] R; simpl; auto. rewrite <- Nat.add_succ_r. apply IH, R. Qed.

Lemma decide_with_sound {h V} rows r a : View G h V -> h < r -> Rows (S r) rows ->
  Justified r a (decideWith V (fun _ => rows) r a).
Proof.
  intros W H R. unfold decideWith, Justified. pose proof (directly owners h V r a W) as D.
  destruct (decideDirectly V r a); auto. unfold decideIndirectly.
  apply (later_rows (2 * window - 1)) in R. replace (2 * window - 1 + S r) with (2 * window + r) in R by lia.
  destruct (skipn _ rows) as [|row rest]; auto.
  destruct (anchorFrom _ _) as [x|] eqn:A; auto. destruct (get V x) as [b|] eqn:B; auto. intros _.
  apply (indirectly owners h V r a x); auto. destruct R as ((d & -> & J) & R).
  revert A. apply anchor_in_sound; [|eauto using anchor_later, anchor_from_sound].
  exists d. split; auto. induction (rotation owners (2 * window + r)) as [|o others IH]; simpl; auto.
  destruct (mayAnchor a o); simpl; congruence.
Qed.

Lemma decide_sound {h V} r a : View G h V -> h < r -> Justified r a (decide V owners r a).
Proof.
  intros W H. apply (decide_with_sound _ r a W H). generalize (top V - r) as d. intros d. revert r H.
  induction d as [|d IH]; simpl; intros r H; auto. split; auto.
  eexists. split; [reflexivity|]. intros o. apply (decide_with_sound _ _ _ W); auto.
Qed.
End Decide.

(* Above the horizon, the list names exactly those blocks of the view that wait for a commit. *)
Definition ListsUnordered V s unordered :=
  forall b, Has V b -> horizon s < round b -> contains unordered (nameOf b) = isUnordered (log s) b.

Lemma new_blocks_listed {V s unordered} b : View G (horizon s) V -> ListsUnordered V s unordered ->
  waitingIn unordered b (history V b (horizon s)) = newBlocks V s b.
Proof.
  intros W U. apply filter_ext_in. intros x (X & [[Low High] _]%names_in & _)%(search_sound _ W). simpl in Low, High.
  rewrite <- (U x X Low). apply eq_true_iff_eq. unfold contains. rewrite !existsb_exists.
  split; intros (y & Y & E); exists y; split; auto; [now apply filter_In in Y|].
  apply filter_In. split; auto. apply same_eq in E as [= ? ?]. lia.
Qed.

Lemma passing_orders_nothing {V s unordered b} : Lawful G -> View G (horizon s) V -> ListsUnordered V s unordered ->
  Has V b -> cannotOrderAnything unordered b = true -> newBlocks V s b = [].
Proof.
  intros L W Listed B [[Empty Lower]%andb_prop Rider]%andb_prop.
  destruct (newBlocks V s b) as [|x l] eqn:F; auto. exfalso.
  pose proof (in_eq x l) as I. rewrite <- F in I. apply filter_In in I as [I U].
  destruct (search_sound _ W _ _ I) as [X _]. apply (history_spec L b _ x W) in I as [R H]; auto.
  specialize (Listed x X H). rewrite U in Listed.
  destruct (reaches_below L _ _ R (counts W B)) as [_ [-> | [? | (HasRider & _ & Round & Author)]]].
  - unfold isUnordered in U. now rewrite Empty in U.
  - apply existsb_exists in Listed as (y & Y & [= ? ?]%same_eq). apply (none_exists _ _ y Lower Y). lia.
  - unfold nameOf in Listed. now rewrite HasRider, <- Round, <- Author, Listed in Rider.
Qed.

Lemma step_checked V unordered s t : SoundThresholds -> Lawful G -> Runs G initial s -> View G (horizon s) V ->
  ListsUnordered V s unordered -> step V unordered s = Some t -> Step G s t.
Proof.
  intros T L [R _]%runs_grow W U. unfold step. destruct (todo s) as [|a rest] eqn:E.
  { intros [= <-]. now apply next_round. }
  destruct (test _ _) eqn:P.
  { intros [= <-]. apply test_true in P as (b & B & P). apply (pass_slot G s a rest V b); auto.
    apply (passing_orders_nothing L W U); auto. apply (found W B). }
  assert (H : horizon s < current s) by (simpl in R; unfold horizon; red in T; lia).
  assert (Open : 1 <= window) by apply T. pose proof (decide_sound Open (ownersAt s) _ a W H) as D. destruct (decide _ _ _ _).
  - destruct (get V _) as [b|] eqn:B; [intros [= <-] | easy]. rewrite (new_blocks_listed b W U).
    apply (commit_slot G s a rest); auto. now apply D.
  - intros [= <-]. apply (skip_slot G s a rest E). now apply D.
  - destruct (get V _) as [b|] eqn:B; [|easy]. destruct (isEmpty b); [|easy]. rewrite (new_blocks_listed b W U).
    destruct (newBlocks V s b) eqn:N; [intros [= <-] | easy]. now apply (pass_slot G s a rest V b).
Qed.

Lemma barrier_checked heads bad answers V s : (forall b, G b -> round b <= heads (author b)) ->
  passesBarrier heads bad answers V s = true -> PassedBarrier G bad V s.
Proof.
  intros Heads Q%leb_complete. eexists. split; [exact Q|]. intros m (r & _ & [New ?]%andb_prop)%existsb_exists.
  exists r. split; auto. intros Honest b B%Heads <-. clear - New Honest B. lia.
Qed.

Lemma new_slot_checked (Old : block -> Prop) heads h V s t a rest : (forall b, Old b -> round b <= heads (author b)) ->
  Runs G initial t -> Runs G t s -> todo t = a :: rest -> View G h V ->
  isNewSlot heads V (current t, a) = true -> ReachedNewSlot Old G s.
Proof.
  intros Heads ? ? ? W [New D]%andb_prop. simpl in New, D. exists t, a, rest. repeat split; auto.
  - pose proof (directly (ownersAt t) h V (current t) a W) as Direct. destruct (decideDirectly _ _ _); try easy. now apply Direct.
  - intros b B%Heads [= ? <-]. lia.
Qed.
End Ordering.
