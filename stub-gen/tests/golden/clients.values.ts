import type { DealtInput, Events, Moves, MovesInput } from "./clients";
({"last":true,"items":["go_a_f_k",1.5,{"wait":[{"secs":1,"nanos":2},null]},
  {"say":{"userId":7,"\"; odd\n":[1,null]}},
  {"rest":{"inside":[{"kind":"Pass"},{"kind":"Step","TO-X":1}],"beside":[{"t":"Nothing"},{"t":"Words","c":{"1":"a"}}]}}]}) satisfies MovesInput;
({"items":["go_a_f_k",1.5,{"wait":[{"secs":1,"nanos":2},[]]},{"say":{"userId":7,"type":null,"\"; odd\n":[1,null]}},{"rest":{"inside":[{"kind":"Pass"},{"kind":"Step","TO-X":1}],"beside":[{"t":"Nothing"},{"t":"Words","c":{"1":"a"}}]}}],"last":true}) satisfies Moves;
({"potSize":5,"suits":["SPADES"],"seat":{},"others":{"1":{"seatNumber":2}},"a note":"n",
  "proof":"AP8=","next":{},"at":"2020-01-01T00:00:00Z","limit":9,"extra":{"a":[1]}}) satisfies DealtInput;
({"potSize":"5","suits":["SPADES"],"seat":{"seatNumber":0},"others":{"1":{"seatNumber":2}},"a note":"n","proof":"AP8=","odds":0.0,"next":{"potSize":"0","suits":[],"others":{},"proof":"","odds":0.0},"at":"2020-01-01T00:00:00Z","limit":"9","extra":{"a":[1.0]}}) satisfies Events["clients.Dealt"];
({}) satisfies Events["clients.dealt"];
({}) satisfies Events["clients.dealt.type.Self"];
({"userId":"18446744073709551615","type":null,"answers":[{"userId":0,"type":null,"\"; odd\n":[]}],"\"; odd\n":[]}) satisfies Events["said"];
(["soon",1]) satisfies Events["a \"promise\"\\"];
