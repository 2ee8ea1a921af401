using Grpc.Core;
using Kapell.Client;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Cluster.DataFolder;

/// <summary>The one way in which a cluster's commands wait with a deadline, and the one test for an error that may pass.</summary>
/// <param name="limit">How long a wait may take.</param>
internal sealed class Polling(TimeProvider time, TimeSpan limit)
{
    private static readonly TimeSpan AskEvery = TimeSpan.FromSeconds(10);

    public TimeSpan Interval { get; init; } = TimeSpan.FromMilliseconds(100);

    /// <summary>Is asked every ten seconds of a wait. While it returns true, the limit starts anew, and attempts are rare.</summary>
    public Func<CancellationToken, Task<bool>>? WaitsForPerson { get; init; }

    /// <summary>
    /// True for the errors of an API server or store that is unreachable or refuses a request. A cancellation that the caller did not ask
    /// for is a timeout: a machine that is off does not even refuse the connection.
    /// </summary>
    public static bool IsTransient(Exception e, CancellationToken stopping) =>
        e is StatusException or HttpRequestException or TimeoutException or RpcException or EtcdException
            or (IOException and not (DiskFullException or DiskFailedException))
        || (e is OperationCanceledException && !stopping.IsCancellationRequested);

    public static string Reason(Exception e) => e is RpcException rpc ? rpc.Status.Detail : e.GetBaseException().Message;

    /// <summary>
    /// Repeats <paramref name="attempt"/> until it returns null. A text or a transient error says why it has not succeeded.
    /// </summary>
    /// <param name="what">The failure for the error message, such as "node one is not Ready".</param>
    /// <exception cref="UpException">The limit has passed.</exception>
    public async Task UntilAsync(string what, string next, Func<Task<string?>> attempt, CancellationToken stopping)
    {
        (long began, long asked, bool isHeld) = (time.GetTimestamp(), time.GetTimestamp(), false);
        for (; ; await time.DelayAsync(isHeld ? AskEvery / 10 : Interval, stopping))
        {
            string? why;
            try
            {
                if (WaitsForPerson is not null && time.GetElapsedTime(asked) >= AskEvery)
                {
                    asked = time.GetTimestamp();
                    isHeld = await WaitsForPerson(stopping);
                }

                began = isHeld ? time.GetTimestamp() : began;
                why = await attempt();
            }
            catch (Exception e) when (IsTransient(e, stopping))
            {
                why = Reason(e);
            }

            if (why is null)
            {
                return;
            }

            if (time.GetElapsedTime(began) > limit)
            {
                throw new UpException($"{what} after {limit.TotalSeconds:0} s{(why.Length > 0 ? ": " + why.Trim() : "")}", next);
            }
        }
    }
}
