(* Replays the trace on the standard input in the programs of Extract.v. Prints what it has counted. If the model does
   not allow an event, prints the reason instead, and exits with 1. *)
open Model
open Trace

let replay_epoch () =
  let c = read_committee () in
  let bad = has (list int) in
  (* A random graph has no members that act. The laws of such a graph are checked, and do not follow from a theorem. *)
  let is_given = flag () in
  let blocks = Array.of_list (list read_block) in
  if not (soundThresholds c) then refuse "the thresholds are not sound";
  if stakeOf c bad > c.byzantine then refuse "more stake is Byzantine than the committee tolerates";
  if is_given && brokenLaws c (Array.to_list blocks) <> [] then refuse "the given graph breaks a law";
  let members = Members.create c bad in
  let points = Hashtbl.create 64 and ordered = By_name.create 64 in
  Hashtbl.add points 0 (initial c);
  let processes = Array.of_list (list (fun () -> (int (), Replica.create c points ordered))) in
  let block () = blocks.(int ()) in
  for _ = 1 to int () do
    let m, replica = processes.(int ()) in
    let own_block () = let b = block () in Replica.check_votes replica b; b in
    match word () with
    | "start" -> let found = int () in Members.start members m ~found ~recovers:(flag ())
    | "make" -> Members.perform members m (Make (own_block ()))
    | "ride" -> let rider = own_block () in Members.perform members m (Ride (rider, own_block ()))
    | "sync" -> Members.perform members m Sync
    | "propose" -> Replica.check_votes replica (block ()); note "proposals"
    | "sign" -> let b = block () in Members.sign members m b ~is_durable:(flag ())
    | "answer" -> Members.answer members m (int ())
    | "hear" -> let from = int () in Members.perform members m (Hear (from, int ()))
    | "rejoin" -> Members.perform members m (Rejoin (int ()))
    | "accept" ->
      let b = block () in
      if is_given then Members.add members b;
      if not (Members.counts members b) then refuse "member %d accepts %s, which does not count" m (print_block b);
      Replica.accept replica b;
      note "blocks accepted"
    | "advance" -> let round = int () in Replica.advance replica ~lacks_bytes:false round (list word)
    | "advance-to-released" -> let round = int () in Replica.advance replica ~lacks_bytes:true round (list word)
    | "expire" -> Replica.expire replica
    | "restore" -> Replica.restore replica (int ())
    | "deceived" -> note "members left out of an epoch, after a forged state in crash mode"
    | "await-covering" -> Replica.await_covering replica
    | "begin-read" -> Replica.begin_read replica (int ()) members.heads
    | "hear-barrier" -> let from = int () in Replica.hear replica from (int ())
    | "end-read" ->
      let id = int () in
      Replica.end_read replica id bad ~applied:(int ());
      note (if is_given then "reads in random graphs" else "reads in simulations")
    | verb -> failwith ("unknown event " ^ verb)
  done;
  if c.window > 1 then note (if is_given then "random graphs with a window" else "epochs with a window");
  if not is_given then note (if c.byzantine > 0 then "epochs in Byzantine mode" else "epochs in crash mode")

let () =
  (* Each commit builds the history of its anchor. With the default size, those lists would reach the major heap. *)
  Gc.set { (Gc.get ()) with minor_heap_size = 2 * 1024 * 1024; space_overhead = 200 };
  for _ = 1 to int () do replay_epoch () done;
  if word () <> "" then failwith "the trace continues after its last epoch";
  Hashtbl.iter (fun what count -> Printf.printf "%d %s\n" count what) counts
