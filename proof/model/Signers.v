(* What members may do in Byzantine mode, with any number of lost disks: byzantine/signer.ts.

   A signature exists once its record is durable (rule 16), so a crash changes nothing here. An honest author makes a
   proposal by signing it. `signed` has the pairs of a member and a block that it has ever signed. *)
From Quorate Require Export model.Members.

(* An honest member knows the last round that it has signed for each author (`Signer.#signed`), or it has lost its disk
   and collects answers. *)
Inductive signer := Signing (lastRound : nat -> nat) | Lost (answers : list (nat * nat)).
Definition newSigner := Signing (fun _ => 0).

Section Signers.
(* The members in `bad` are Byzantine. They sign every block, and answer anything. *)
Context {C : Committee} (bad : nat -> bool).

(* All honest members of some quorum have signed b, so a certificate can exist: `Certifier.#isCertified` (rule 13). *)
Definition Certified (signed : list (nat * block)) b := exists p, quorum <= stakeOf p /\
  forall m, m < members -> p m = true -> bad m = false -> In (m, b) signed.

(* The proposal b is no rider, and repeats the votes of a certified block directly before it: `Signer.#keepsRules`. *)
Definition KeepsRules G b := Fit G b /\ author b < members /\ (0 < previous b -> round b = S (previous b) ->
  exists before, G before /\ nameOf before = (previous b, author b) /\ repeatsVotes before b = true).

(* Member k in the state p may answer "round r": `EngineRuntime.#answerBarrier` and `#answerRecovery` (rules 18, 20). *)
Definition SignerMayAnswer k p r := exists last, p = Signing last /\ last k <= r.

(* The actions of member m. The last three arguments are its state before, the blocks that it signs, and its state
   afterwards. *)
Inductive Signs signed (all : nat -> signer) m : signer -> list block -> signer -> Prop :=
(* `Signer.run` and `Signer.signOwn`. A proposal comes from its author (rule 11), and keeps the rules (rule 12). *)
| sign last b : (bad (author b) = false -> author b = m \/ In (author b, b) signed) ->
    continuesChain (last (author b)) b = true -> KeepsRules (Certified signed) b ->
    Signs signed all m (Signing last) [b] (Signing (update last (author b) (round b)))
(* `Recovery.begin` and `Recovery.resume`. *)
| forget p :
    Signs signed all m p [] (Lost [])
(* Member k sends the answer that `Recovery.replied` gets later. *)
| learn k r answers : (bad k = false -> SignerMayAnswer k (all k) r) ->
    Signs signed all m (Lost answers) [] (Lost ((k, r) :: answers))
(* `Signer.mayHaveSigned` (rule 19). *)
| resume answers highest : Answered answers highest ->
    Signs signed all m (Lost answers) [] (Signing (fun _ => highest + window)).

(* `ByzantineRun bad signed all` says that some sequence of actions leads to these signatures and states. *)
Inductive ByzantineRun : list (nat * block) -> (nat -> signer) -> Prop :=
| byzantine_start : ByzantineRun [] (fun _ => newSigner)
| byzantine_step signed all m new p : ByzantineRun signed all -> Signs signed all m (all m) new p ->
    ByzantineRun (map (pair m) new ++ signed) (update all m p).
End Signers.
