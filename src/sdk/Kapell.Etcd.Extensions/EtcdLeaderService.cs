using Kapell.Etcd.Client;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Extensions;

/// <summary>
/// A background service whose work runs in only one of its replicas at a time. It campaigns again after a lost leadership, and resigns
/// when the host stops. Register a subclass with <c>AddHostedService</c>.
/// </summary>
/// <param name="client">The client of the store that holds the election.</param>
/// <param name="election">The election's name, the same in all replicas.</param>
/// <param name="log">The logger for won and lost leadership.</param>
public abstract class EtcdLeaderService(EtcdClient client, string election, ILogger log) : BackgroundService
{
    private readonly EtcdClient _client = client ?? throw new ArgumentNullException(nameof(client));
    private readonly string _election = election ?? throw new ArgumentNullException(nameof(election));

    /// <summary>The leader name that observers see while this replica leads. The default is the machine's name and process id.</summary>
    protected virtual string Candidate => $"{Environment.MachineName}-{Environment.ProcessId}";

    /// <summary>How long a dead leader blocks the next one, in whole seconds. The default is 15 seconds.</summary>
    protected virtual TimeSpan TimeToLive => EtcdSession.DefaultTimeToLive;

    /// <summary>Does the leader's work, once for each leadership that is won. Returning while still leading ends the service.</summary>
    /// <param name="leadership">The held leadership, with the fencing token and the condition that guards transactions.</param>
    /// <param name="leading">Cancelled when the leadership is lost or the host stops. The work must end then.</param>
    protected abstract Task LeadAsync(EtcdLock leadership, CancellationToken leading);

    /// <summary>Takes part in the election until the host stops.</summary>
    protected sealed override Task ExecuteAsync(CancellationToken stoppingToken) =>
        new EtcdElection(_client, _election, log) { TimeToLive = TimeToLive }.RunAsync(Candidate, LeadAsync, stoppingToken);
}
