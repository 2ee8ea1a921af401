using Grpc.Core;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Client;

/// <summary>
/// Keeps a client's endpoints current: discovers the voting members from the member list, and fails back to the preferred endpoint when it
/// serves again. A learner serves no client requests, so its local client uses the voters until the learner is promoted.
/// </summary>
internal sealed class MemberFollower
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);
    private readonly EtcdConnections _connections;
    private readonly ClusterPin _pin;
    private readonly EtcdClientOptions _options;
    private readonly TimeProvider _time;
    private readonly CancellationTokenSource _ending = new();

    public MemberFollower(EtcdConnections connections, ClusterPin pin, EtcdClientOptions options, TimeProvider time)
    {
        (_connections, _pin, _options, _time) = (connections, pin, options, time);
        Completion = RunAsync(_ending.Token);
    }

    public Task Completion { get; }

    public void Stop() => _ending.Cancel();

    private async Task RunAsync(CancellationToken ending)
    {
        while (true)
        {
            await LookAsync(ending).ConfigureAwait(false);
            await Task.Delay(Period, _time, ending).ConfigureAwait(false);
        }
    }

    private async Task LookAsync(CancellationToken ending)
    {
        if (!_pin.IsKnown || _connections.Current != _connections.Preferred)
        {
            StatusResponse? preferred = await StatusAsync(_connections.Preferred, ending).ConfigureAwait(false);
            _pin.Set(preferred?.Header.ClusterId ?? 0);
            if (preferred is { IsLearner: false, Leader: not 0 })
            {
                _connections.Return();
            }
        }

        EtcdConnections.Connection current = _connections.Current;
        try
        {
            MemberListResponse members =
                await new Cluster.ClusterClient(current.Channel).MemberListAsync(new MemberListRequest { Linearizable = false },
                    Call(ending)).ConfigureAwait(false);
            _pin.Set(members.Header.ClusterId);
            _connections.WatchdogOf(current, _time).Heard();
            _connections.Learn(members.Members.Where(static m => !m.IsLearner).SelectMany(static m => m.ClientURLs), _options);
        }
        catch (RpcException) when (!ending.IsCancellationRequested)
        {
            // The current endpoint did not answer: move on, so that the next call tries another.
            _connections.LeaveFailed(current);
        }
    }

    private static async Task<StatusResponse?> StatusAsync(EtcdConnections.Connection connection, CancellationToken ending)
    {
        try
        {
            return await new Maintenance.MaintenanceClient(connection.Channel).StatusAsync(new StatusRequest(), Call(ending))
                .ConfigureAwait(false);
        }
        catch (RpcException) when (!ending.IsCancellationRequested)
        {
            return null;
        }
    }

    private static CallOptions Call(CancellationToken ending) => CallDeadline.After(Patience, ending);
}
