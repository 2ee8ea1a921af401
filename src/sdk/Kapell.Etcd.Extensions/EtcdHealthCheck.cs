using Kapell.Etcd.Client;
using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Kapell.Etcd.Extensions;

/// <summary>A health check that passes if a linearizable read succeeds, which needs a quorum of the store's members.</summary>
/// <param name="client">The client whose store is checked.</param>
public sealed class EtcdHealthCheck(IEtcdClient client) : IHealthCheck
{
    private readonly IEtcdClient _client = client ?? throw new ArgumentNullException(nameof(client));

    /// <inheritdoc/>
    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        ArgumentNullException.ThrowIfNull(context);
        try
        {
            EtcdRangeResult read = await _client.RangeAsync(new EtcdRange("health"u8.ToArray()) { CountOnly = true }, cancellationToken)
                .ConfigureAwait(false);
            return HealthCheckResult.Healthy($"revision {read.Revision}");
        }
        catch (EtcdException e) when (e.Message == "etcdserver: permission denied")
        {
            // The user may lack permission for this key. Like etcdctl endpoint health, treat that refusal as healthy.
            return HealthCheckResult.Healthy("the store answers");
        }
        catch (EtcdException e)
        {
            return new HealthCheckResult(context.Registration.FailureStatus, e.Message, e);
        }
        catch (OperationCanceledException e) when (e.InnerException is EtcdException cause)
        {
            // The check's timeout is usually shorter than the client's, which is still retrying.
            return new HealthCheckResult(context.Registration.FailureStatus, cause.Message, cause);
        }
    }
}
