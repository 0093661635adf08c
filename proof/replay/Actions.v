(* Programs that perform a recorded action of a member, or return None if the model does not allow it. *)
From Quorate Require Export model.Signers lemmas.Histories.

Inductive action :=
| Make (b : block) | Ride (rider b : block) | Sync | Crash (* Crash mode. *)
| Sign (b : block) (* Byzantine mode. *)
| LoseDisk | Hear (k r : nat) | Rejoin (highest : nat).

Section Actions.
(* `lookup` finds the blocks that count so far. *)
Context {C : Committee} (lookup : name -> option block).

Definition fits b := let hasRecent m := existsb (fun k => test (lookup (round b - k, m)) (fun _ => true)) (seq 1 window) in
  isBlock b && hasParentQuorum b && ((round b <=? window) || (quorum <=? stakeOf hasRecent)).

Definition isAnswered (answers : list (nat * nat)) highest :=
  readQuorum <=? stakeOf (fun k => existsb (fun a => (fst a =? k) && (snd a <=? highest)) answers).

(** * Crash mode *)

Definition follows before b :=
  (previous b =? round before) && negb (recovered b) && (negb (round b =? S (round before)) || repeatsVotes before b).

Definition mayMake p b :=
  match phaseOf p, written p with
  | Asking _, _ => false
  | Rejoining highest, [] => recovered b && (firstSafeRound highest <=? round b)
  | _, _ => follows (newest p) b && (hasMadeBlock p || (round (newest p) =? 0) || restarted b)
  end.

Definition mayAnswer p r := match phaseOf p with Active => r =? round (durable p) | _ => false end.

Definition act (all : nat -> member) m e : option (list block * member) :=
  match e, all m with
  | Make b, p => if fits b && ((author b =? m) && mayMake p b)
      then Some ([], Member (phaseOf p) (durable p) (written p ++ [b]) true) else None
  | Ride x b, Member Active d [] true =>
      if fits x && fits b && (follows d b && hasRider b &&
        (round x =? S (round d)) && (round b =? round x) && (author x =? members + m) && (author b =? m))
      then Some ([x], Member Active d [b] true) else None
  | Sync, Member _ _ (b :: rest) made => Some ([b], Member Active b rest made)
  | Crash, Member Active d _ _ => Some ([], Member Active d [] false)
  | LoseDisk, _ => Some ([], Member (Asking []) noBlock [] false)
  | Hear k r, Member (Asking answers) d [] made =>
      if (k <? members) && mayAnswer (all k) r then Some ([], Member (Asking ((k, r) :: answers)) d [] made) else None
  | Rejoin highest, Member (Asking answers) d [] made =>
      if isAnswered answers highest then Some ([], Member (Rejoining highest) d [] made) else None
  | _, _ => None
  end.

(** * Byzantine mode *)

Context (bad : nat -> bool) (hasSigned : nat -> block -> bool).

Definition isCertified b := quorum <=? stakeOf (fun m => bad m || hasSigned m b).

Definition keepsRules b := fits b && (author b <? members) &&
  ((previous b =? 0) || negb (round b =? S (previous b)) ||
   test (lookup (previous b, author b)) (fun before => repeatsVotes before b)).

Definition signerMayAnswer k p r := match p with Signing last => last k <=? r | Lost _ => false end.

Definition actAsSigner (all : nat -> signer) m e : option (list block * signer) :=
  match e, all m with
  | Sign b, Signing last =>
      let a := author b in
      if (bad a || (a =? m) || hasSigned a b) && continuesChain (last a) b && keepsRules b
      then Some ([b], Signing (update last a (round b))) else None
  | LoseDisk, _ => Some ([], Lost [])
  | Hear k r, Lost answers => if bad k || signerMayAnswer k (all k) r then Some ([], Lost ((k, r) :: answers)) else None
  | Rejoin highest, Lost answers =>
      if isAnswered answers highest then Some ([], Signing (fun _ => highest + window)) else None
  | _, _ => None
  end.
End Actions.

(** * The programs keep to the model *)

Section Checked.
Context {C : Committee} {lookup : name -> option block}.

Definition FindsOnly (G : block -> Prop) := forall x b, lookup x = Some b -> G b /\ nameOf b = x.

Lemma fit_checked {G} (F : FindsOnly G) b : fits lookup b = true -> Fit G b.
Proof.
  intros [[B ?]%andb_prop [?%leb_complete | Q%leb_complete]%orb_prop]%andb_prop; repeat split; auto; [now left | right].
  eexists. split; [exact Q|]. intros m (k & K%in_seq & (v & [? [= ? ?]]%F & _)%test_true)%existsb_exists.
  exists v. apply block_shape in B. split; [auto | lia].
Qed.

Lemma answered_checked answers highest : isAnswered answers highest = true -> Answered answers highest.
Proof.
  intros Q%leb_complete. eexists. split; [exact Q|].
  intros k ([? r] & ? & [<-%Nat.eqb_eq ?%leb_complete]%andb_prop)%existsb_exists. eauto.
Qed.

Lemma act_checked G all m e new p : FindsOnly G -> act lookup all m e = Some (new, p) -> Acts G all m (all m) new p.
Proof.
  unfold act. generalize (all m) as q. intros q F E.
  repeat match type of E with context [match ?x with _ => _ end] =>
    let X := fresh "X" in first [is_var x; destruct x | destruct x eqn:X]; try discriminate E end; injection E as <- <-.
  - apply andb_prop in X as [?%(fit_checked F) [?%Nat.eqb_eq X]%andb_prop]. apply make; auto.
    unfold MayMake, mayMake, Follows, follows in *. destruct (phaseOf q), (written q); lia.
  - apply andb_prop in X as [[?%(fit_checked F) ?%(fit_checked F)]%andb_prop X].
    apply ride; auto; unfold Follows, follows in *; lia.
  - apply sync.
  - apply crash.
  - apply lose_disk.
  - apply hear; [lia|]. unfold MayAnswer, mayAnswer in *. destruct (phaseOf (all k)); [split; auto|..]; lia.
  - now apply rejoin, answered_checked.
Qed.

Lemma rules_checked {G} (F : FindsOnly G) b : keepsRules lookup b = true -> KeepsRules G b.
Proof.
  intros [[?%(fit_checked F) ?%Nat.ltb_lt]%andb_prop R]%andb_prop. split; [|split]; auto. intros.
  apply orb_prop in R as [? | (x & [? ?]%F & ?)%test_true]; [lia | eauto].
Qed.

Context (bad : nat -> bool) (hasSigned : nat -> block -> bool) (signed : list (nat * block)).
Context (Signed : forall m b, hasSigned m b = true -> In (m, b) signed).

Lemma certified_checked b : isCertified bad hasSigned b = true -> Certified bad signed b.
Proof. intros Q%leb_complete. eexists. split; [exact Q|]. intros m _ [? | ?]%orb_prop ?; [congruence | auto]. Qed.

Lemma signer_checked all m e new p : FindsOnly (Certified bad signed) ->
  actAsSigner lookup bad hasSigned all m e = Some (new, p) -> Signs bad signed all m (all m) new p.
Proof.
  unfold actAsSigner. intros F. destruct e, (all m); try discriminate; try (intros [= <- <-]; apply forget).
  - destruct (_ && _) eqn:X; [intros [= <- <-] | easy].
    apply andb_prop in X as [[From ?]%andb_prop ?%(rules_checked F)]. apply sign; auto.
    apply orb_prop in From as [? | ?]; auto. left. lia.
  - destruct (_ || _) eqn:X; [intros [= <- <-] | easy]. apply learn. intros Honest. rewrite Honest in X.
    destruct (all k) as [last|]; [|easy]. exists last. auto using leb_complete.
  - destruct (isAnswered _ _) eqn:X; [intros [= <- <-] | easy]. now apply resume, answered_checked.
Qed.
End Checked.
