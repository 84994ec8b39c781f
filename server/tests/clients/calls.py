"""Calls a node as people do from Python; ends with an error at the first answer that is not as it should be.

calls.py plain ADDRESS
calls.py secure ADDRESS AUTHORITY TOKEN
"""
import json
import sys

import grpc

KEY = ("millet-key", "7")


def code_of(call):
    """The code and the words of a call that fails."""
    try:
        answer = call()
    except grpc.RpcError as error:
        return error.code(), error.details()
    raise AssertionError(f"answered: {answer!r:.200}")


def shop(channel, method):
    """A Rust-first method, called with JSON."""
    return channel.unary_unary(f"/clients.Shop/{method}", lambda q: json.dumps(q).encode(), json.loads)


def json_call(channel, method, asks, *more):
    return shop(channel, method)(asks, metadata=[("millet-key", "a"), ("millet-form", "json"), *more], timeout=10)


def reflected(channel):
    """A method of a contract that only the node knows, by way of reflection."""
    from google.protobuf.descriptor_pool import DescriptorPool
    from google.protobuf.message_factory import GetMessageClass
    from grpc_reflection.v1alpha import reflection_pb2, reflection_pb2_grpc
    from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase

    database = ProtoReflectionDescriptorDatabase(channel)
    pool = DescriptorPool(database)
    assert "arena.Duel" in database.get_services()
    try:
        pool.FindMessageTypeByName("arena.Missing")
        raise AssertionError("arena.Missing was found")
    except KeyError:
        pass
    strike = pool.FindServiceByName("arena.Duel").FindMethodByName("Strike")
    # What is not there is an answer, and the next question is answered as well.
    ask = reflection_pb2.ServerReflectionRequest
    asked = [ask(file_containing_symbol="x.Missing"), ask(file_by_filename="no.proto"), ask(list_services="")]
    stub = reflection_pb2_grpc.ServerReflectionStub(channel)
    answers = list(stub.ServerReflectionInfo(iter(asked), timeout=10))
    assert [a.error_response.error_code for a in answers] == [5, 5, 0], answers
    assert len(answers[2].list_services_response.service) >= 4
    request, report = GetMessageClass(strike.input_type), GetMessageClass(strike.output_type)
    call = channel.unary_unary("/arena.Duel/Strike", request.SerializeToString, report.FromString)
    return request, call


def calls(channel, request, strike):
    def at(key, timeout=10, **asks):
        return strike(request(**asks), metadata=[("millet-key", str(key))], timeout=timeout)

    answer = at(7, at="ä")
    assert (answer.text, answer.total) == ("ä", 2**64 - 1), answer
    assert json_call(channel, "greet", {"name": "日本"}) == "hello, 日本"

    # A refusal keeps its code, whatever its words are.
    words = ["", "no", "cannot decode the replay", "Timeout expired in the lobby", "100 %", "a\nb", "語😀", "%E8%AA"]
    for code in grpc.StatusCode:
        for text in words if code.value[0] else []:
            said = code_of(lambda: at(7, at=text, force=code.value[0]))
            assert said == (code, text), (code, text, said)

    # However long it is, and in any script: it arrives as that refusal, and is marked where it is cut.
    for text, times in [("語", 650), ("語", 1000), ("語", 60_000), ("x", 60_000), ("😀", 3_000)]:
        for _ in range(10):
            code, said = code_of(lambda: at(7, at=text, seal=b"." * times, force=9))
            assert code == grpc.StatusCode.FAILED_PRECONDITION, (text, times, code, said)
            assert said == text * times or (len(said) > 80 and said == text * (len(said) - 1) + "…"), said
            code, said = code_of(lambda: json_call(channel, "buy", {"why": text, "times": times}))
            assert code == grpc.StatusCode.UNKNOWN and said.startswith('{"why":"' + text), (text, times, code, said)

    code, _ = code_of(lambda: at(8, force=5_000, timeout=0.3))
    assert code == grpc.StatusCode.DEADLINE_EXCEEDED, code

    zipped = request(at="a" * 4_000)
    code, said = code_of(lambda: strike(zipped, metadata=[KEY], timeout=10, compression=grpc.Compression.Gzip))
    assert code == grpc.StatusCode.UNIMPLEMENTED and "identity" in said, (code, said)

    # Whoever goes away costs the others nothing.
    long = strike.future(request(at="long", force=1_000), metadata=[("millet-key", "9")], timeout=10)
    gone = [strike.future(request(force=5_000), metadata=[("millet-key", str(n))], timeout=10) for n in range(100, 400)]
    ended = [call for call in gone if not call.cancel()]
    assert not ended, (len(ended), ended[0].code(), ended[0].details())
    assert long.result().text == "long"


def crowds(strike, request):
    """Connections end while hundreds of calls begin and others are under way: none of them fails."""
    for _ in range(8):
        asks = [(request(force=30 + 3 * n), [("millet-key", str(1_000 + n))]) for n in range(300)]
        under_way = [strike.future(ask, metadata=metadata, timeout=20) for ask, metadata in asks]
        failed = [call.exception() for call in under_way if call.exception()]
        assert not failed, (len(failed), failed[0].code(), failed[0].details())


def health(channel):
    from grpc_health.v1 import health_pb2, health_pb2_grpc

    stub, ask = health_pb2_grpc.HealthStub(channel), health_pb2.HealthCheckRequest
    status = health_pb2.HealthCheckResponse
    for answer in stub.Watch(ask(service=""), timeout=30):
        if answer.status == status.SERVING:
            break
    assert stub.Check(ask(service=""), timeout=10).status == status.SERVING
    assert stub.Check(ask(service="arena.Duel"), timeout=10).status == status.SERVING
    assert code_of(lambda: stub.Check(ask(service="nobody"), timeout=10))[0] == grpc.StatusCode.NOT_FOUND
    watch = stub.Watch(ask(service="nobody"), timeout=5)
    assert next(watch).status == status.SERVICE_UNKNOWN
    code, _ = code_of(lambda: next(watch))
    assert code == grpc.StatusCode.DEADLINE_EXCEEDED, f"the watch ended with {code}"


def secure(address, authority, token):
    with open(authority, "rb") as file:
        credentials = grpc.ssl_channel_credentials(file.read())
    with grpc.secure_channel(address, credentials) as channel:
        shown = ("authorization", f"Bearer {token}")
        assert json_call(channel, "greet", {"name": "you"}, shown) == "hello, you"
        greet = lambda *more: code_of(lambda: json_call(channel, "greet", {"name": "you"}, *more))[0]
        assert greet() == grpc.StatusCode.UNAUTHENTICATED
        assert greet(("authorization", "Bearer of-nobody")) == grpc.StatusCode.UNAUTHENTICATED
        inside = code_of(lambda: json_call(channel, "restock", {}, shown))[0]
        assert inside == grpc.StatusCode.PERMISSION_DENIED, inside
    # Plaintext is sent away. If grpcio hears that before it has begun the call, it connects anew until the deadline.
    with grpc.insecure_channel(address, [("grpc.enable_retries", 0)]) as channel:
        code, said = code_of(lambda: json_call(channel, "greet", {"name": "you"}))
        assert code in (grpc.StatusCode.UNAVAILABLE, grpc.StatusCode.DEADLINE_EXCEEDED), (code, said)


def main():
    how, address, *more = sys.argv[1:]
    if how == "secure":
        return secure(address, *more)
    with grpc.insecure_channel(address) as channel:
        health(channel)
        request, strike = reflected(channel)
        calls(channel, request, strike)
        crowds(strike, request)


main()
