using System.Security.Cryptography;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Machinery;

namespace Kapell.Cluster.Keys;

/// <summary>
/// Drives a rotation of all keys, one server at a time so that the others keep serving. After any failure, running it again on any server
/// resumes the rotation.
/// </summary>
/// <param name="connect">Connects to this server's API server as administrator, with the current certificates.</param>
internal sealed class KeyRotation(ClusterLayout layout, int etcdPort, int securePort, Func<KubeClient> connect, TimeProvider time,
    TextWriter output)
{
    private const string Again = "run the same command again: it resumes from here";
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan ServerMax = TimeSpan.FromMinutes(3);
    private static readonly TimeSpan NodesMax = TimeSpan.FromMinutes(2);
    private readonly StoreMembers _members = new(layout, etcdPort, time);
    private readonly StoreNotes _notes = new(new StoreMembers(layout, etcdPort, time), etcdPort, RotationState.Prefix, time);

    /// <param name="mustFinish">True to retire the old keys even if pods or nodes may still use them.</param>
    /// <returns>False if the old keys stay trusted for pods or nodes, which were printed.</returns>
    /// <exception cref="UpException">A server or node does not complete a step.</exception>
    public async Task<bool> RunAsync(bool mustFinish, CancellationToken stopping)
    {
        await UntilWellAsync(stopping);
        RotationState exchange = await OpenAsync(stopping);
        exchange = await ServersAsync(exchange, KeyStep.Trust, stopping);
        (exchange, _) = await NodesAsync(exchange, KeyStep.Trust, stopping);
        exchange = await ServersAsync(exchange, KeyStep.Use, stopping);
        (exchange, IReadOnlyList<string> away) = await NodesAsync(exchange, KeyStep.Use, stopping);
        if (exchange.UsedSince is null)
        {
            output.WriteLine($"{await AskAsync((u, t) => u.RenewSecretsAsync(t), stopping)} secrets are encrypted with the new key");
            // Start times of pods are whole seconds. A pod that starts after this command must not seem older than the keys.
            DateTimeOffset now = time.GetUtcNow(), next = DateTimeOffset.FromUnixTimeSeconds(now.ToUnixTimeSeconds() + 1);
            await time.DelayAsync(next - now, stopping);
            exchange = await WriteAsync(exchange with { UsedSince = next }, stopping);
        }

        IReadOnlyList<string> pods = await AskAsync((u, t) => u.OlderPodsAsync(exchange.UsedSince!.Value, t), stopping);
        if (!mustFinish && pods.Count + away.Count > 0)
        {
            Name(pods, away);
            return false;
        }

        exchange = await ServersAsync(exchange, KeyStep.Retire, stopping);
        await NodesAsync(exchange, KeyStep.Retire, stopping);
        string? removed = await RetryAsync(async t =>
        {
            IReadOnlyDictionary<string, StoreNote> notes = await _notes.ReadAsync(isFresh: true, t);
            bool isOutdated = exchange.IsOutdatedBy(notes.GetValueOrDefault(RotationState.Due));
            await _notes.DeleteAsync(notes.Keys.Where(n => !(isOutdated && n == RotationState.Due)), t);
            return isOutdated ? notes[RotationState.Due].Text : null;
        }, stopping);
        if (removed is not null)
        {
            output.WriteLine($"{removed} was removed during this rotation and may know its keys, so they are rotated once more");
            return await RunAsync(mustFinish, stopping);
        }

        output.WriteLine("the former keys are no longer trusted. Kubeconfigs that were copied elsewhere: kapell kubeconfig prints new "
            + "ones");
        return true;
    }

    /// <summary>Describes an incomplete or overdue rotation for <c>kapell status</c>; otherwise null.</summary>
    public static async Task<string?> OpenWorkAsync(StoreNotes notes, CancellationToken stopping)
    {
        try
        {
            IReadOnlyDictionary<string, StoreNote> all = await notes.ReadAsync(isFresh: false, stopping);
            return !all.TryGetValue("", out StoreNote? note)
                ? all.TryGetValue(RotationState.Due, out StoreNote? due) ? $"{due.Text} was removed and knew the cluster's keys" : null
                : RotationState.Parse(note.Text).UsedSince is { } since
                ? $"the former keys are still accepted; the new ones are in use since {since.UtcDateTime:yyyy-MM-dd HH:mm}Z"
                : "a key rotation is not complete";
        }
        catch (EtcdException)
        {
            return null; // kapell status reports etcd's failure separately
        }
    }

    private void Name(IReadOnlyList<string> pods, IReadOnlyList<string> away)
    {
        output.WriteLine("all servers and nodes use the new keys. The former ones are still accepted, because of:");
        foreach (string pod in pods)
        {
            string[] words = pod.Split(' ');
            output.WriteLine(words[1].StartsWith("pod/", StringComparison.Ordinal)
                ? $"  {words[1]} in {words[0]}, which may have read them only at its start"
                : $"  kubectl -n {words[0]} rollout restart {words[1]}");
        }

        foreach (string node in away)
        {
            output.WriteLine($"  node {node}, which is not Ready: start it, or kapell remove {node}");
        }

        output.WriteLine("  next: start these again, then run the same command; --finish retires the former keys in any case");
    }

    /// <summary>
    /// Returns the rotation under way, or begins one. A rotation whose keys this server lacks is replaced, if no server has completed a
    /// step of it: nothing has changed until then.
    /// </summary>
    private Task<RotationState> OpenAsync(CancellationToken stopping) => RetryAsync(async t =>
    {
        IReadOnlyDictionary<string, StoreNote> notes = await _notes.ReadAsync(isFresh: true, t);
        StoreNote? note = notes.GetValueOrDefault("");
        NextKeys keys = new(layout, time);
        if (note is not null && RotationState.Parse(note.Text) is var under
            && (keys.Id == under.Id || notes.Any(n => n.Key.StartsWith(RotationState.DoneBy(""), StringComparison.Ordinal)
                && n.Value.Text.StartsWith(under.Id, StringComparison.Ordinal))))
        {
            output.WriteLine("resuming the key rotation that was begun earlier");
            return under;
        }

        string id = RandomNumberGenerator.GetHexString(8, lowercase: true);
        RotationState fresh = new(id, new Dictionary<string, KeyStep>(), null, KeyStep.None)
        {
            DueRevision = notes.GetValueOrDefault(RotationState.Due)?.Revision ?? 0,
        };
        keys.Make(fresh.Id, notes.ContainsKey(RotationState.Due) ? BackupPhrase.New() : ""); // a removed server knew the phrase too
        return await _notes.WriteAsync("", fresh.ToString(), note?.Revision ?? 0, t) ? fresh
            : throw new UpException("another command has just begun a key rotation", Again);
    }, stopping);

    /// <summary>Has the servers perform a step one at a time. The etcd leader goes last, so that leadership changes only once.</summary>
    private async Task<RotationState> ServersAsync(RotationState exchange, KeyStep step, CancellationToken stopping)
    {
        ServerReport report = await UntilWellAsync(stopping);
        ServerFacts[] behind =
            [.. report.Servers.Where(s => exchange.Steps.GetValueOrDefault(s.Name) < step).OrderBy(static s => s.Leads)];
        foreach (ServerFacts server in behind)
        {
            await UntilWellAsync(stopping);
            exchange = await WriteAsync(exchange with
            {
                Steps = new Dictionary<string, KeyStep>(exchange.Steps, StringComparer.Ordinal) { [server.Name] = step },
            }, stopping);
            await UntilDoneAsync(exchange, server.Name, step, stopping);
        }

        foreach (ServerFacts server in report.Servers)
        {
            await UntilDoneAsync(exchange, server.Name, step, stopping); // an earlier run may have been interrupted
        }

        if (behind.Length == 0)
        {
            return exchange;
        }

        await UntilWellAsync(stopping);
        output.WriteLine($"{string.Join(", ", report.Servers.Select(static s => s.Name))}: " + step switch
        {
            KeyStep.Trust => "the new keys are accepted",
            KeyStep.Use => "the new keys are in use",
            _ => "the former keys are refused",
        });
        await output.FlushAsync(stopping);
        return exchange;
    }

    private async Task UntilDoneAsync(RotationState exchange, string server, KeyStep step, CancellationToken stopping)
    {
        for (long began = time.GetTimestamp(); ;)
        {
            string? done = await RetryAsync(
                async t => (await _notes.ReadAsync(isFresh: true, t)).GetValueOrDefault(RotationState.DoneBy(server))?.Text, stopping);
            if (exchange.HasTaken(done, step))
            {
                return;
            }

            if (time.GetElapsedTime(began) > ServerMax)
            {
                throw new UpException($"{server} has not completed its step of the key rotation",
                    $"see kapell status and kapell logs there; then {Again}");
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }

    /// <returns>The rotation's state, and the nodes that missed the step because they are not Ready.</returns>
    private async Task<(RotationState Exchange, IReadOnlyList<string> Away)> NodesAsync(RotationState exchange, KeyStep step,
        CancellationToken stopping)
    {
        string mark = exchange.Mark(step);
        string[] servers = [.. exchange.Steps.Keys];
        if (exchange.Told > step)
        {
            return (exchange, []);
        }

        await AskAsync(async (u, t) =>
        {
            await u.PublishAsync(mark, t);
            return true;
        }, stopping);
        exchange = await WriteAsync(exchange with { Told = step }, stopping);
        for (long began = time.GetTimestamp(); ;)
        {
            (IReadOnlyList<string> ready, IReadOnlyList<string> away) = await AskAsync((u, t) => u.BehindAsync(mark, servers, t), stopping);
            if (ready.Count == 0)
            {
                return (exchange, away);
            }

            if (time.GetElapsedTime(began) > NodesMax)
            {
                throw new UpException($"{string.Join(", ", ready)} did not complete a step of the key rotation",
                    $"does it run the same version of kapell? kapell logs, there, may say more. Then {Again}");
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }

    private Task<ServerReport> UntilWellAsync(CancellationToken stopping) =>
        new ServerHealth(layout, _members, securePort, time).UntilWellAsync("keys are rotated", stopping);

    private Task<RotationState> WriteAsync(RotationState exchange, CancellationToken stopping) => RetryAsync(async t =>
    {
        StoreNote? now = (await _notes.ReadAsync(isFresh: true, t)).GetValueOrDefault("");
        return now is null || RotationState.Parse(now.Text).Id != exchange.Id
            ? throw new UpException("another command has ended this key rotation", Again)
            : now.Text == exchange.ToString() || await _notes.WriteAsync("", exchange.ToString(), now.Revision, t) ? exchange
            : throw new UpException("another command is running the same key rotation",
                "wait for it, or end it; then " + Again);
    }, stopping);

    private Task<T> AskAsync<T>(Func<KeyUsers, CancellationToken, Task<T>> ask, CancellationToken stopping) => RetryAsync(async t =>
    {
        using KubeClient client = connect();
        return await ask(new KeyUsers(client, layout), t);
    }, stopping);

    /// <summary>Retries on errors, because this server also restarts during the rotation.</summary>
    private async Task<T> RetryAsync<T>(Func<CancellationToken, Task<T>> work, CancellationToken stopping)
    {
        for (long began = time.GetTimestamp(); ;)
        {
            try
            {
                return await work(stopping);
            }
            catch (Exception e) when (e is EtcdException or StatusException or HttpRequestException or IOException or TimeoutException
                || (e is OperationCanceledException && !stopping.IsCancellationRequested))
            {
                if (time.GetElapsedTime(began) > ServerMax)
                {
                    throw new UpException($"the cluster does not answer: {e.GetBaseException().Message}",
                        $"see kapell status; then {Again}");
                }
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }
}
