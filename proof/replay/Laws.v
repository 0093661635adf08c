(* Programs that check the hypotheses of the theorems on a given committee and graph. *)
From Quorate Require Export lemmas.Histories.

Definition block_eq (x y : block) : {x = y} + {x <> y}.
Proof.
  decide equality; auto using Nat.eq_dec, bool_dec, list_eq_dec. apply list_eq_dec. decide equality; apply Nat.eq_dec.
Defined.

(* The fields of `Lawful`. *)
Inductive law := WellFormed | OneBlockPerRound | QuorumOfParents | OneChain | VotesRepeated | RiderNotDenied.

Section Laws.
Context {C : Committee}.

Definition soundThresholds :=
  (1 <=? link) && (total + link <=? 2 * quorum) && (total <? skip + link) && (quorum <=? total) &&
  (total + byzantine <? 2 * quorum) && (total + byzantine <? quorum + readQuorum) && (1 <=? window) && (1 <=? gcDepth).

Definition pairs (g : list block) (applies holds : block -> block -> bool) :=
  forallb (fun x => forallb (fun y => if applies x y then holds x y else true) g) g.
Definition oneMember x y := (author x =? author y) && (author y <? members).

Definition brokenLaws g := flat_map (fun check : law * bool => if snd check then [] else [fst check]) [
  (WellFormed, forallb isBlock g);
  (OneBlockPerRound, pairs g (fun x y => same (nameOf x) (nameOf y)) (fun x y => if block_eq x y then true else false));
  (QuorumOfParents, forallb hasParentQuorum g);
  (OneChain, pairs g (fun x y => oneMember x y && (round x <? round y)) (fun x => continuesChain (round x)));
  (VotesRepeated, pairs g (fun x y => oneMember x y && (round y =? S (round x))) repeatsVotes);
  (RiderNotDenied, pairs g (fun x y => author x =? members + author y) (fun x y => negb (deniesRider (round x) y)))].

Definition hasParents V h b := forallb (fun p => (fst p <=? h) || test (get V p) (fun _ => true)) (parents b).
Definition viewOf l := Build_view (fun x => find (fun b => same (nameOf b) x) l) (list_max (map round l)).
Definition isClosed l := forallb (hasParents (viewOf l) 0) l.

Lemma sound_checked : soundThresholds = true -> SoundThresholds.
Proof. unfold soundThresholds, SoundThresholds. lia. Qed.

Lemma pairs_hold {g applies holds} : pairs g applies holds = true ->
  forall x y, among g x -> among g y -> applies x y = true -> holds x y = true.
Proof.
  unfold pairs. rewrite forallb_forall. intros P x y X%P Y A. rewrite forallb_forall in X. apply X in Y.
  now rewrite A in Y.
Qed.

Lemma lawful_checked g : brokenLaws g = [] -> Lawful (among g).
Proof.
  unfold brokenLaws. cbn [flat_map fst snd].
  repeat match goal with |- (if ?p then _ else _) ++ _ = _ -> _ =>
    let R := fresh "R" in destruct p eqn:R; [rewrite app_nil_l | discriminate] end.
  intros _. split; try (now apply forallb_forall); intros x y X Y.
  - intros E%same_eq. apply (pairs_hold R0) in E; auto. now destruct (block_eq x y).
  - intros. apply (pairs_hold R2 x y X Y). unfold oneMember. lia.
  - intros. apply (pairs_hold R3 x y X Y). unfold oneMember. lia.
  - intros. apply negb_true_iff, (pairs_hold R4 x y X Y). lia.
Qed.

Lemma view_checked g l h : incl l g -> isClosed l = true -> View (among g) h (viewOf l).
Proof.
  unfold isClosed, hasParents. rewrite forallb_forall. intros Sub Closed. split.
  - now intros x b [?%Sub ?%same_eq]%find_some.
  - intros x b p [B%Closed _]%find_some I H. rewrite forallb_forall in B.
    apply B, orb_prop in I as [? | (c & ? & _)%test_true]; [lia | eauto].
Qed.
End Laws.
