using System.Formats.Tar;
using System.IO.Compression;
using System.Runtime.InteropServices;
using System.Text;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary><c>kapell report</c>: collects a bug report from one machine. A part that fails leaves its error in the report.</summary>
internal static class ReportCommand
{
    private const int LogBytesMax = 1 << 20;
    private const int FilesMax = 200;
    private static readonly TimeSpan PartMax = TimeSpan.FromMinutes(1);

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TimeProvider time, TextWriter output)
    {
        FlagSet flags = new("kapell report [FILE]",
            "Collects this machine's status, settings, metrics and latest logs into a .tar.gz file, also while the cluster is down. "
                + "It leaves out objects, keys and the pods' logs, removes what looks like a secret, and sends nothing.");
        ClusterFlags dataDir = new(flags, "The cluster's folder.");
        flags.Examples.Add("sudo kapell report");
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

        string file = flags.Arguments is [string named] ? named : $"kapell-report-{time.GetUtcNow():yyyyMMdd-HHmmss}.tar.gz";
        if (Path.Exists(file))
        {
            throw new UpException($"{file} exists", "name another file");
        }

        ClusterLayout layout = dataDir.Layout();
        try
        {
            DurableFile.Write(Path.GetFullPath(file), await PackAsync(layout, time));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new UpException($"no report was written: {e.Message}",
                "run it as the user who started the cluster, and name a file on a disk with room");
        }

        output.Write(Directory.Exists(layout.Logs) ? "" : $"{layout.DataDir} holds no logs; for another cluster, add --data-dir\n");
        output.WriteLine($"wrote {file}, which names your machines, addresses, images and objects");
        output.WriteLine($"  next: read it before you share it: tar -xzOf {ShellText.Quote(file)} | less");
        return 0;
    }

    private static async Task<byte[]> PackAsync(ClusterLayout layout, TimeProvider time)
    {
        Redactor redactor = Redactor.OfFolders([.. LogsCommand.NodesOf(layout).SelectMany(static n => new[] { n.Data.Pki, n.Data.Conf })]);
        using MemoryStream packed = new();
        await using (TarWriter archive = new(new GZipStream(packed, CompressionLevel.Optimal)))
        {
            foreach ((string name, Func<TextWriter, Task> write) in Parts(layout, time))
            {
                using MemoryStream content = new(Encoding.UTF8.GetBytes(redactor.Clean(await CollectAsync(write, time))));
                await archive.WriteEntryAsync(new PaxTarEntry(TarEntryType.RegularFile, "kapell-report/" + name) { DataStream = content });
            }
        }

        return packed.ToArray();
    }

    private static IEnumerable<(string Name, Func<TextWriter, Task> Write)> Parts(ClusterLayout layout, TimeProvider time)
    {
        string[] place = ["--data-dir=" + layout.DataDir];
        yield return ("machine.txt", text => WriteMachineAsync(layout, time, text));
        yield return ("status.txt", text => StatusCommand.RunAsync(place, time, text));
        yield return ("settings.txt", text => ConfigCommand.RunAsync(place, time, text));
        yield return ("metrics.txt", text => WriteMetricsAsync(layout, text));
        foreach ((string part, string log) in LogsCommand.FilesOf(layout))
        {
            // The audit and access logs, and their rotated copies, hold users' requests.
            if (Path.GetFileName(log).Split('.', '-')[0] is not ("audit" or "access"))
            {
                yield return ($"log/{part}.log", text => WriteTailAsync(log, text));
            }
        }
    }

    private static async Task<string> CollectAsync(Func<TextWriter, Task> write, TimeProvider time)
    {
        using StringWriter text = new();
        try
        {
            await Task.Run(() => write(text)).WaitAsync(PartMax, time);
            return text.ToString();
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return $"{text}this part failed: {e.Message}\n";
        }
    }

    private static async Task WriteMachineAsync(ClusterLayout layout, TimeProvider time, TextWriter text)
    {
        text.WriteLine($"{VersionCommand.Line}, at {time.GetUtcNow():u}");
        text.WriteLine($"{RuntimeInformation.OSDescription}, {RuntimeInformation.OSArchitecture}, {Environment.ProcessorCount} processors");
        string[] files = ["/proc/version", "/proc/uptime", "/proc/loadavg", "/proc/meminfo", "/proc/self/cgroup", layout.FormatFile];
        foreach (string file in files.Where(File.Exists))
        {
            text.WriteLine($"\n{file}:\n{(await File.ReadAllTextAsync(file)).TrimEnd()}");
        }

        DiskSpace disk = DiskSpace.Of(layout);
        text.WriteLine($"\n{disk.Folder}: {disk.FreeBytes >> 20} of {disk.TotalBytes >> 20} MiB are free");
        foreach (string folder in new[] { layout.Conf, layout.Etcd, layout.Backups }.Where(Directory.Exists))
        {
            foreach (FileInfo file in new DirectoryInfo(folder).EnumerateFiles("*", SearchOption.AllDirectories).Take(FilesMax))
            {
                text.WriteLine($"{file.Length,12} {file.LastWriteTimeUtc:u} {Path.GetRelativePath(layout.DataDir, file.FullName)}");
            }
        }
    }

    private static async Task WriteMetricsAsync(ClusterLayout layout, TextWriter text)
    {
        if (InstanceLock.Holder(layout) is null || ReadyState.Read(layout.ReadyFile) is not { Server: null } facts)
        {
            text.WriteLine("no server is ready on this machine");
            return;
        }

        using ClusterClient store = new(layout, "etcd-ca", "apiserver-etcd-client", facts.EtcdPort);
        using ClusterClient api = new(layout, "ca", "super-admin", facts.SecurePort);
        text.WriteLine((await store.TryGetAsync("/metrics", CancellationToken.None)).Text);
        text.WriteLine((await api.TryGetAsync("/metrics", CancellationToken.None)).Text);
    }

    private static async Task WriteTailAsync(string log, TextWriter text)
    {
        await using FileStream file = new(log, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
        long start = file.Seek(Math.Max(0, file.Length - LogBytesMax), SeekOrigin.Begin);
        byte[] bytes = new byte[LogBytesMax];
        string tail = Encoding.UTF8.GetString(bytes, 0, await file.ReadAtLeastAsync(bytes, bytes.Length, throwOnEndOfStream: false));

        // A cut entry may have lost the words that mark its secret. Its further lines are indented.
        text.Write(start == 0 ? tail : string.Join('\n', tail.Split('\n').Skip(1).SkipWhile(static line => line is [' ' or '\t', ..])));
    }
}
