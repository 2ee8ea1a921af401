using System.Collections.Concurrent;
using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.Versioning;
using Kapell.Storage;

namespace Kapell.Kubelet.Runtime;

/// <summary>Pauses the pods of local volumes by their cgroups, for a copy of one moment. The pods notice only the lost time.</summary>
[SupportedOSPlatform("linux")]
internal sealed class PodFreezer(KubeletOptions options, TimeProvider time, string mount = "/sys/fs/cgroup")
{
    /// <summary>
    /// Freezes the cgroups, and thaws them when its input closes or its time is over. As a process in a session of its own, it also does
    /// that for a kubelet that was killed or frozen. Its arguments: two values, the seconds, and the control files.
    /// </summary>
    private const string Guard = """
        trap '' HUP INT TERM PIPE
        frozen=$1 thawed=$2 seconds=$3; shift 3
        for file; do echo "$frozen" >"$file"; done
        timeout -s KILL "$seconds" cat
        for file; do echo "$thawed" >"$file"; done
        """;

    private static readonly TimeSpan RememberedFor = TimeSpan.FromHours(1), GuardEndsWithin = TimeSpan.FromSeconds(2);
    private readonly Lock _lock = new(); // held during a pause, because the end of one would end another of the same pod
    private readonly ConcurrentDictionary<string, long> _thawedAt = new(); // timestamps by UID; the maximum during a pause

    /// <summary>The longest pause, in real time.</summary>
    public TimeSpan PauseMax { get; init; } = TimeSpan.FromSeconds(10);

    private bool IsUnified => File.Exists(Path.Combine(mount, "cgroup.controllers"));

    private (string Frozen, string Thawed) Values => IsUnified ? ("1", "0") : ("FROZEN", "THAWED");

    /// <summary>Returns the volume, with all that are tied to it by the pods that use them; none if no pod uses it.</summary>
    public string[] CompanionsOf(string volume)
    {
        HashSet<string> group = [volume];
        List<string[]> others = [.. VolumesByPod().Values];
        bool isUsed = false;
        while (others.Find(group.Overlaps) is { } shared)
        {
            isUsed = others.Remove(shared);
            group.UnionWith(shared);
        }

        return isUsed ? [.. group.Order(StringComparer.Ordinal)] : [];
    }

    /// <summary>Returns the UIDs of the other pods that have one of a pod's local volumes.</summary>
    public string[] PodsBeside(string uid)
    {
        Dictionary<string, string[]> all = VolumesByPod();
        string[] own = all.GetValueOrDefault(uid, []);
        return [.. all.Where(other => other.Key != uid && other.Value.Intersect(own).Any()).Select(static other => other.Key)];
    }

    /// <summary>True if a pod has been paused at any time since a timestamp.</summary>
    public bool WasPaused(string uid, long since) => _thawedAt.TryGetValue(uid, out long thawed) && thawed >= since;

    /// <summary>Ends a pause whose guard was killed with the last kubelet.</summary>
    public void ThawAll() => Thaw([.. ControlFiles(VolumesByPod().Keys).Where(IsFrozen)]);

    /// <inheritdoc cref="Trees.WriterPause"/>
    public void Pause(IReadOnlyList<string> volumes, Action<CancellationToken> meanwhile)
    {
        lock (_lock)
        {
            string[] pods = [.. VolumesByPod().Where(pod => pod.Value.Intersect(volumes).Any()).Select(static pod => pod.Key)];
            string[] files = ControlFiles(pods);
            if (files.Length == 0)
            {
                throw new IOException("its pods have no cgroups by which this node could pause them");
            }

            using Process guard = StartGuard(files, pods);
            try
            {
                RunFrozen(files, meanwhile);
            }
            finally
            {
                guard.StandardInput.Close();
                guard.WaitForExit(GuardEndsWithin);
                Thaw(files);
                NoteThaw(pods);
            }
        }
    }

    private Process StartGuard(string[] files, string[] pods)
    {
        Array.ForEach(pods, uid => _thawedAt[uid] = long.MaxValue);
        try
        {
            string seconds = $"{(int)PauseMax.TotalSeconds}";
            return ChildProcess.Start("setsid", ["sh", "-c", Guard, "kapell-pause", Values.Frozen, Values.Thawed, seconds, .. files]);
        }
        catch (Win32Exception e)
        {
            NoteThaw(pods);
            throw new IOException($"its pods cannot be paused: {e.Message}");
        }
    }

    private void RunFrozen(string[] files, Action<CancellationToken> meanwhile)
    {
        string tooLong = $"its changing files take more than the {PauseMax.TotalSeconds} s for which pods are paused";
        using CancellationTokenSource late = new();
        late.CancelAfter(PauseMax);
        while (!files.All(IsFrozen))
        {
            if (late.Token.WaitHandle.WaitOne(millisecondsTimeout: 1))
            {
                throw new IOException($"its pods have not paused within {PauseMax.TotalSeconds} s");
            }
        }

        try
        {
            meanwhile(late.Token);
        }
        catch (OperationCanceledException) when (late.IsCancellationRequested)
        {
            throw new IOException(tooLong);
        }

        if (!files.All(IsFrozen))
        {
            throw new IOException(tooLong);
        }
    }

    private void NoteThaw(string[] pods)
    {
        Array.ForEach(pods, uid => _thawedAt[uid] = time.GetTimestamp());
        foreach (KeyValuePair<string, long> old in _thawedAt.Where(pod => time.GetElapsedTime(pod.Value) > RememberedFor))
        {
            _thawedAt.TryRemove(old);
        }
    }

    /// <summary>True also for a cgroup that is gone with its pod.</summary>
    private bool IsFrozen(string file)
    {
        try
        {
            return IsUnified ? File.ReadLines(Path.ChangeExtension(file, "events")).Contains("frozen 1")
                : File.ReadAllText(file).Trim() == Values.Frozen;
        }
        catch (IOException) when (!File.Exists(file))
        {
            return true;
        }
    }

    private void Thaw(string[] files)
    {
        foreach (string file in files)
        {
            try
            {
                UnsyncedFile.WriteText(file, Values.Thawed);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException && !File.Exists(file))
            {
                // The pod has ended.
            }
        }
    }

    private string[] ControlFiles(IEnumerable<string> pods) =>
    [
        .. pods.SelectMany(uid => CgroupPaths.AllFor(options.CgroupRoot, uid)).Select(path => CgroupPaths.OnDisk(options, path))
            .Select(path => IsUnified ? $"{mount}{path}/cgroup.freeze" : $"{mount}/freezer{path}/freezer.state").Where(File.Exists),
    ];

    /// <summary>Reads the pods' local volumes from their folders, which also know the pods that an earlier kubelet has started.</summary>
    private Dictionary<string, string[]> VolumesByPod() => CgroupFolder.Children(options.PodsDir, "*")
        .Select(static pod => (Uid: Path.GetFileName(pod), Mounts: CgroupFolder.Children(pod + "/volumes/kubernetes.io~local-volume", "*")))
        .Where(static pod => pod.Mounts.Length > 0)
        .ToDictionary(static pod => pod.Uid, static pod => pod.Mounts.Select(static mount => Path.GetFileName(mount)).ToArray());
}
