using System.Net;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Upgrades;
using Kapell.Consul.Hosting;
using Kapell.Consul.Settings;
using Kapell.Machinery;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Cluster;

/// <summary>
/// The Consul server of <c>up --consul</c>. Once it has run, a fault stops only Consul, and shows in <c>kapell status</c>.
/// </summary>
internal sealed class ConsulServer(ClusterLayout layout, TimeProvider clock, Action<string> say)
{
    /// <summary>The pause between two attempts, and the time after which a running agent counts as started.</summary>
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan JoinsWithin = TimeSpan.FromMinutes(1);

    /// <summary>The pause after a failed restore, which has read whole backups.</summary>
    private static readonly TimeSpan RestorePause = TimeSpan.FromSeconds(30);
    private readonly long _began = clock.GetUtcNow().ToUnixTimeSeconds();
    private volatile UpException? _fault;
    private volatile string? _refill;
    private volatile Rival? _rival;
    private volatile bool _lacksMajority;
    private volatile string? _newerBackupOn;
    private long _wellAt = clock.GetTimestamp();

    private string Damaged => Path.GetFileName(layout.Consul) + ".damaged-*";

    private bool IsSetAside => FolderNames.Find(layout.DataDir, Damaged).Length > 0;

    private bool HasStore => Directory.Exists(EmbeddedStore.DataDirectory(layout.Consul));

    private string SetAside => $"mv {ShellText.Quote(layout.Consul)} {ShellText.Quote($"{layout.Consul}.damaged-{_began}")}";

    /// <summary>Runs the agent, and repeats a start that has failed. A person or the other servers may have mended the fault.</summary>
    public async Task<int> RunAsync(
        IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping)
    {
        while (true)
        {
            if (RestoreIfSetAside() is { } unrestored)
            {
                _fault = unrestored;
                await time.DelayAsync(RestorePause, stopping);
                continue;
            }

            // A person watches the first start, and an upgrade must fail so that the former program returns.
            bool isUnattended = HasStore && !ProgramTrial.IsUnderWay(layout);
            using StringWriter said = new();
            ComponentMain main = Components.Consul(awaitsPeers: IsSetAside, name => _rival = new Rival(name, clock.GetTimestamp()),
                (lacksMajority, newer) => (_lacksMajority, _newerBackupOn) = (lacksMajority, newer));
            Task<int> agent = main(args, time, seed, logs, TextWriter.Synchronized(said), stopping);
            if (await Task.WhenAny(agent, time.DelayAsync(Pause, stopping)) != agent)
            {
                (_fault, _refill) = (null, null);
            }

            int code = await agent;
            string reason = VisibleText.Line(said.ToString().Trim().Split('\n')[^1]);
            switch (code)
            {
                case ConsulCommand.StoreIsDamaged:
                    _fault = new UpException($"Consul does not run, and Kubernetes goes on without it. {reason}",
                        $"{SetAside}; {Refill()}");
                    break;
                case ConsulCommand.FileIsUnusable:
                    _fault = new UpException("Consul does not run, and Kubernetes goes on without it",
                        $"{reason}. For an empty folder: {SetAside}; {Refill()}");
                    break;
                case not 0 when isUnattended:
                    NoteFault(reason);
                    break;
                default:
                    if (code != 0)
                    {
                        _fault = new UpException($"Consul has ended, and is started again: {reason}", "kapell logs consul");
                    }

                    output.Write(said.ToString());
                    return code;
            }

            await time.DelayAsync(Pause, stopping);
        }
    }

    /// <exception cref="UpException">The agent does not stay up, has no store or no leader, or the data centre is split.</exception>
    public void Check()
    {
        if (_fault is { } fault)
        {
            throw fault;
        }

        if (_rival is { } rival && clock.GetElapsedTime(rival.SeenAt) < JoinsWithin)
        {
            throw new UpException(VisibleText.Line($"Consul is split: this server and {rival.Name} have each founded a data centre"),
                "choose the side to keep; consul kv export saves the other's keys. On all servers of the other side: kapell down "
                    + $"--force --keep-containers && {SetAside}. Then kapell up on each");
        }

        // An agent whose store is gone waits for other servers, and never founds a second data centre.
        bool hasStore = HasStore;
        if (!Directory.Exists(layout.Consul) || (hasStore && !_lacksMajority))
        {
            _wellAt = clock.GetTimestamp();
        }

        if (clock.GetElapsedTime(_wellAt) <= JoinsWithin)
        {
            return;
        }

        if (hasStore && _newerBackupOn is { } newer)
        {
            throw new UpException(VisibleText.Line($"Consul has no leader, and {newer} waits with a backup that is newer than this store"),
                $"to take that backup: kapell down --force --keep-containers && {SetAside} && kapell up --detach");
        }

        if (hasStore)
        {
            throw new UpException("Consul has no leader, because most of its servers do not take part",
                $"start them. If they are lost or damaged for good, this gives up the writes that only they had: {GoOnAlone()}");
        }

        const string Waits = "Consul has no store, and waits to join other Consul servers";
        if (!new SavedState(layout.Consul).Exists && (Backups().Any() || !IsSetAside))
        {
            throw new UpException(Waits,
                $"start them. If there are none: kapell down --force --keep-containers, {SetAside}, and kapell up; {Refill()}");
        }

        throw new UpException($"{Waits}; {Refill()}",
            $"start them, and see kapell status on one that has a store. If none has, on the one with the newest state: {GoOnAlone()}");
    }

    private void NoteFault(string reason)
    {
        UpException fault = new($"Consul does not run, and Kubernetes goes on without it. {reason}",
            $"mend that, and Consul starts by itself; its settings are in {layout.ConfFile("consul.d")}");
        if (fault.Why != _fault?.Why)
        {
            say(fault.Why);
        }

        _fault = fault;
    }

    /// <summary>The commands by which a person gives up all other Consul servers.</summary>
    private string GoOnAlone()
    {
        AgentSettings settings = ConsulStatus.SettingsOf(layout);
        JsonArray peers = new(JsonValue.Create(new IPEndPoint(settings.Advertise, settings.AdvertisedStorePort).ToString()));
        string file = ShellText.Quote(Path.Combine(layout.Consul, "raft", "peers.json")), folder = ShellText.Quote(layout.DataDir);
        return $"echo {ShellText.Quote(peers.ToJsonString())} >{file} && kapell down --force --keep-containers --data-dir {folder} && "
            + $"kapell up --detach --data-dir {folder}";
    }

    /// <summary>This server's backups that have Consul's state, the newest first.</summary>
    private IEnumerable<BackupContents> Backups() =>
        BackupContents.Of(ClusterBackup.List(layout.Backups), [BackupPhrase.Ensure(layout), .. BackupPhrase.Former(layout)], clock)
            .Where(static backup => backup.HasFilesOf(DataPart.Consul.Row)).OrderByDescending(static backup => backup.Revision);

    /// <summary>Says what takes the place of a folder that is set aside. No backup has a newer state until Consul runs again.</summary>
    private string Refill()
    {
        if (_refill is null)
        {
            string state = Backups().FirstOrDefault() is { } newest ? $"has the state of {KubeTime.Format(newest.Time)}" : "starts empty";
            _refill = $"without another Consul server it then {state}";
        }

        return _refill;
    }

    /// <summary>A person who has moved a damaged folder away wants Consul's data back. Other servers' state still wins.</summary>
    /// <returns>Why the agent must not start. An empty Consul would also let anybody bootstrap its ACLs.</returns>
    private UpException? RestoreIfSetAside()
    {
        if (!Platform.IsLinux || Path.Exists(layout.Consul) || !IsSetAside)
        {
            return null;
        }

        List<string> said = [];
        foreach (BackupContents backup in Backups())
        {
            PartRestore parts = new(layout, backup.File, backup.Phrase, clock, line => said.Add($"{backup.File}: {line}"));
            if (parts.IsIntact(DataPart.Consul))
            {
                parts.Restore(DataPart.Consul);
                break; // If this disk fails, an older state must not stand in.
            }
        }

        if (said.Count > 0 && !Path.Exists(layout.Consul))
        {
            return new UpException($"Consul does not run, and Kubernetes goes on without it. {said[^1]}",
                $"mend that, such as by making room. To start Consul empty, move {Path.Combine(layout.DataDir, Damaged)} elsewhere");
        }

        said.ForEach(say);
        return null;
    }

    /// <summary>A server that has founded another data centre.</summary>
    private sealed record Rival(string Name, long SeenAt);
}
