(* Translates the programs into OCaml, as model.ml. Its numbers are machine integers. Only the replay relies on this
   translation, and no theorem does. *)
From Coq Require Import ExtrOcamlBasic ExtrOcamlNatInt ExtrOcamlZInt.
From Quorate Require Import replay.Actions replay.Laws replay.Ordering.

Extract Inlined Constant Nat.eqb => "(fun (a : int) b -> a = b)".
Extract Inlined Constant Nat.leb => "(fun (a : int) b -> a <= b)".
Extract Inlined Constant Nat.ltb => "(fun (a : int) b -> a < b)".
Extract Inlined Constant Nat.max => "Int.max".
Extract Inlined Constant Nat.min => "Int.min".
Extract Inlined Constant Nat.div => "(/)".
Extract Inlined Constant Nat.modulo => "(mod)".
Extract Inlined Constant fst => "fst".
Extract Inlined Constant snd => "snd".

Extraction "model.ml"
  soundThresholds brokenLaws hasParents
  newMember act newSigner actAsSigner isCertified
  initial step passesBarrier isNewSlot.
