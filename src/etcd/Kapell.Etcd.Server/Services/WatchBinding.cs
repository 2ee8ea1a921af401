using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Rpc.Calls;

namespace Kapell.Etcd.Server.Services;

/// <summary>Binds the Watch service. Its responses are already encoded; see <see cref="KvBinding"/>.</summary>
internal static class WatchBinding
{
    private static readonly Method<WatchRequest, Reply> WatchMethod = new(
        MethodType.DuplexStreaming, "etcdserverpb.Watch", "Watch", KvBinding.RequestMarshaller(WatchRequest.Parser), Reply.Marshaller);

    public static void Bind(ServiceBinderBase binder, WatchService service) =>
        binder.AddMethod(WatchMethod, service.Watch);
}
