using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Rpc.Calls;
using Kapell.Etcd.Server.Authentication;
using Kapell.Mvcc.Auth;

namespace Kapell.Etcd.Server.Services;

/// <summary>The Watch gRPC service. Each call is one stream that carries many watches.</summary>
public sealed class WatchService(SharedStore shared, EtcdLimits limits, WatchCounts counts, Authenticator authenticator)
{
    /// <summary>Serves one Watch stream until the client disconnects or the call is cancelled.</summary>
    public async Task Watch(
        IAsyncStreamReader<WatchRequest> requestStream, IServerStreamWriter<Reply> responseStream, ServerCallContext context)
    {
        using WatchStream stream = new(shared, limits, counts, request => JudgeAsync(request, context));
        counts.Stream(1);
        try
        {
            await stream.RunAsync(requestStream, responseStream, context.CancellationToken);
        }
        finally
        {
            counts.Stream(-1);
        }
    }

    /// <summary>Returns the cancel reason if the caller may not read the key or the whole range; otherwise null.</summary>
    /// <remarks>etcd: server/etcdserver/api/v3rpc/watch.go isWatchPermitted</remarks>
    private async ValueTask<string?> JudgeAsync(WatchCreateRequest request, ServerCallContext context)
    {
        if (!authenticator.Enabled)
        {
            return null;
        }

        RpcException? refused;
        try
        {
            Caller caller = await authenticator.IdentifyAsync(context);
            byte[] key = Watcher.KeyOf(request);
            byte[] end = request.RangeEnd.ToByteArray();
            refused = AuthErrors.Of(shared.Reading(() => shared.Replica.Applier.Auth.JudgeRead(caller, key, end)))?.ToException();
        }
        catch (RpcException e)
        {
            refused = e;
        }

        // Matches how Go formats a gRPC status error.
        return refused is null ? null : $"rpc error: code = {refused.StatusCode} desc = {refused.Status.Detail}";
    }
}
