using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Rpc.Calls;

namespace Kapell.Etcd.Server.Services;

/// <summary>Binds the KV methods. Their responses are already encoded, so the generated binder does not fit.</summary>
internal static class KvBinding
{
    private const string Kv = "etcdserverpb.KV";

    private static readonly Method<RangeRequest, Reply> RangeMethod = Unary(Kv, "Range", RangeRequest.Parser);
    private static readonly Method<RangeRequest, Reply> RangeStreamMethod =
        new(MethodType.ServerStreaming, Kv, "RangeStream", RequestMarshaller(RangeRequest.Parser), Reply.Marshaller);

    private static readonly Method<PutRequest, Reply> PutMethod = Unary(Kv, "Put", PutRequest.Parser);
    private static readonly Method<DeleteRangeRequest, Reply> DeleteMethod = Unary(Kv, "DeleteRange", DeleteRangeRequest.Parser);
    private static readonly Method<TxnRequest, Reply> TxnMethod = Unary(Kv, "Txn", TxnRequest.Parser);
    private static readonly Method<CompactionRequest, Reply> CompactMethod = Unary(Kv, "Compact", CompactionRequest.Parser);

    public static void Bind(ServiceBinderBase binder, KvService service)
    {
        binder.AddMethod(RangeMethod, service.Range);
        binder.AddMethod(RangeStreamMethod, service.RangeStream);
        binder.AddMethod(PutMethod, service.Put);
        binder.AddMethod(DeleteMethod, service.DeleteRange);
        binder.AddMethod(TxnMethod, service.Txn);
        binder.AddMethod(CompactMethod, service.Compact);
    }

    internal static Marshaller<T> RequestMarshaller<T>(MessageParser<T> parser)
        where T : IMessage<T> => Marshallers.Create(
            static (_, _) => throw new NotSupportedException("requests are only read"),
            context => parser.ParseFrom(context.PayloadAsReadOnlySequence()));

    private static Method<T, Reply> Unary<T>(string service, string name, MessageParser<T> parser)
        where T : class, IMessage<T> => new(MethodType.Unary, service, name, RequestMarshaller(parser), Reply.Marshaller);
}
