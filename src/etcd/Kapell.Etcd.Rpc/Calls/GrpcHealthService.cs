using Grpc.Core;
using Kapell.Etcd.Protocol.GrpcHealth;
using ServingStatus = Kapell.Etcd.Protocol.GrpcHealth.HealthCheckResponse.Types.ServingStatus;

namespace Kapell.Etcd.Rpc.Calls;

/// <summary>
/// The gRPC health service. The only known service is the empty name (the whole server), which is SERVING once the port is open.
/// </summary>
/// <remarks>etcd: server/etcdserver/api/v3rpc/health.go</remarks>
public sealed class GrpcHealthService : Health.HealthBase
{
    /// <inheritdoc/>
    public override Task<HealthCheckResponse> Check(HealthCheckRequest request, ServerCallContext context) => request.Service.Length == 0
        ? Task.FromResult(new HealthCheckResponse { Status = ServingStatus.Serving })
        : throw new RpcException(new Status(StatusCode.NotFound, "unknown service"));

    /// <inheritdoc/>
    public override async Task Watch(
        HealthCheckRequest request, IServerStreamWriter<HealthCheckResponse> responseStream, ServerCallContext context)
    {
        ServingStatus status = request.Service.Length == 0 ? ServingStatus.Serving : ServingStatus.ServiceUnknown;
        await responseStream.WriteAsync(new HealthCheckResponse { Status = status }, context.CancellationToken);

        // The status never changes, so keep the call open until either side cancels it.
        TaskCompletionSource never = new();
        await never.Task.WaitAsync(context.CancellationToken);
    }
}
