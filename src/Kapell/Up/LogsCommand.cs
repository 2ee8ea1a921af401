using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Node.Status;

namespace Kapell.Cli.Up;

/// <summary><c>kapell logs [PART]</c>: prints the components' log files, whether or not the cluster is running.</summary>
internal static class LogsCommand
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(250);

    /// <summary>Prints the logs to their end, or with <c>--follow</c> until <paramref name="stopping"/> is cancelled.</summary>
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("kapell logs [PART]",
            "Shows what one part of the cluster has logged: apiserver, etcd, kubelet, containerd, up. Without PART: all parts of kapell, "
                + "in the order of time. A named cluster's worker is NODE, and one of its parts NODE/PART.");
        ClusterFlags dataDir = new(flags, "The cluster's folder.");
        FlagValue<int> tail = flags.Int("tail", 50, "How many of the last lines to show; -1 for all.");
        FlagValue<bool> follow = flags.Bool("follow", false, "Keep printing new lines until Ctrl-C.");
        flags.Examples.Add("kapell logs kubelet --tail 200");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (flags.Arguments.Count > 1)
        {
            throw new FlagException($"unexpected argument \"{flags.Arguments[1]}\"");
        }

        ClusterLayout layout = dataDir.Layout();
        try
        {
            LogFile[] files = Choose(layout, flags.Arguments.FirstOrDefault());
            Write(output, files, tail.Value);
            while (follow.Value)
            {
                await output.FlushAsync(stopping);
                await time.DelayAsync(LookEvery, stopping);
                Write(output, files, -1);
            }

            return 0;
        }
        catch (UnauthorizedAccessException e)
        {
            throw new UpException($"the logs are not readable for this user: {e.Message}",
                $"run: sudo kapell logs --data-dir {ShellText.Quote(layout.DataDir)}");
        }
    }

    /// <summary>The machine's own folder with an empty prefix, and those of a named cluster's workers with <c>NODE/</c>.</summary>
    public static (string Prefix, ClusterLayout Data)[] NodesOf(ClusterLayout layout) =>
        [("", layout), .. StatusCheck.WorkersOf(layout).Select(static w => (w.Name + "/", w.Data))];

    /// <summary>The log files of <see cref="NodesOf"/>, by the names of their parts.</summary>
    public static IEnumerable<(string Part, string Path)> FilesOf(ClusterLayout layout) =>
        from node in NodesOf(layout)
        where Directory.Exists(node.Data.Logs)
        from file in Directory.GetFiles(node.Data.Logs, "*.log").OrderBy(Path.GetFileNameWithoutExtension, StringComparer.Ordinal)
        select (node.Prefix + Path.GetFileNameWithoutExtension(file), file);

    private static LogFile[] Choose(ClusterLayout layout, string? part)
    {
        (string Part, string Path)[] all = [.. FilesOf(layout)];
        if (all.Length == 0)
        {
            throw new UpException($"{layout.DataDir} holds no logs", "name the cluster's folder with --data-dir");
        }

        bool IsMerged(string name) => Path.GetFileName(name) != "access" && (part is null || Path.GetDirectoryName(name) == part);
        LogFile[] chosen =
            [.. all.Where(f => f.Part == part || IsMerged(f.Part)).Select(f => new LogFile(f.Path, f.Part == part ? "" : f.Part))];
        if (part is not null && chosen.Length == 0)
        {
            throw new UpException($"there is no part \"{part}\"", "choose one of " + string.Join(", ", all.Select(static f => f.Part)));
        }

        return chosen;
    }

    private static void Write(TextWriter output, LogFile[] files, int tail)
    {
        List<(string Stamp, string Text)> lines = [.. files.SelectMany(static f => f.Read())];
        foreach ((_, string text) in lines.OrderBy(static l => l.Stamp, StringComparer.Ordinal)
            .Skip(tail < 0 ? 0 : Math.Max(0, lines.Count - tail)))
        {
            output.WriteLine(text);
        }
    }

    /// <summary>One component's log file. Each read continues where the last one ended.</summary>
    /// <param name="part">The prefix of each line; empty if only this log is shown, which also keeps lines without a timestamp.</param>
    private sealed class LogFile(string path, string part)
    {
        private const int StampLength = 24; // 2026-01-31T12:00:00.000Z
        private long _position;
        private string _stamp = "";

        public List<(string Stamp, string Text)> Read()
        {
            using FileStream file = new(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
            file.Position = _position <= file.Length ? _position : 0; // a shorter file means that the log was rotated
            using StreamReader reader = new(file);
            List<(string, string)> lines = [];

            // ReadLine would also end a line at a carriage return, which a logged text may contain.
            foreach (string line in reader.ReadToEnd().Split('\n', StringSplitOptions.RemoveEmptyEntries))
            {
                bool hasStamp = line.Length > StampLength && char.IsAsciiDigit(line[0]) && line[StampLength - 1] == 'Z';
                _stamp = hasStamp ? line[..StampLength] : _stamp;
                if (part.Length == 0 || _stamp.Length > 0) // lines without a timestamp cannot be merged
                {
                    lines.Add((_stamp, part.Length == 0 ? line : $"{part,-18} {line}"));
                }
            }

            _position = file.Position;
            return lines;
        }
    }
}
