using System.Globalization;
using System.IO.Compression;
using System.Runtime.Versioning;
using Grpc.Core;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Files;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Runtime;

/// <summary>Rotates container logs that exceed the size limit, and keeps a limited number of old files, compressed.</summary>
/// <remarks>Kubernetes: pkg/kubelet/logs/container_log_manager.go</remarks>
[SupportedOSPlatform("linux")]
internal sealed class LogRotation(CriClient cri, KubeletOptions options, TimeProvider time, ILogger log)
{
    private const string Compressed = ".gz";
    private const string Unfinished = ".tmp";

    /// <summary>Names a rotated log by the time, but after all earlier ones, also if the clock was set back.</summary>
    public static string NextNameOf(string log, DateTime now)
    {
        const string Format = "yyyyMMdd-HHmmss";
        foreach (string file in Directory.EnumerateFiles(Path.GetDirectoryName(log)!, Path.GetFileName(log) + ".*"))
        {
            string stamp = file[log.Length..].TrimStart('.').Split('.')[0];
            if (DateTime.TryParseExact(stamp, Format, CultureInfo.InvariantCulture, DateTimeStyles.None, out DateTime at)
                && at.AddSeconds(1) > now)
            {
                now = at.AddSeconds(1);
            }
        }

        return log + "." + now.ToString(Format, CultureInfo.InvariantCulture);
    }

    public async Task RotateAsync(CancellationToken cancellation)
    {
        ListContainersRequest running = new()
        {
            Filter = new ContainerFilter { State = new ContainerStateValue { State = ContainerState.ContainerRunning } },
        };
        foreach (Container container in (await cri.Runtime.ListContainersAsync(running, cancellationToken: cancellation)).Containers)
        {
            try
            {
                await RotateAsync(container, cancellation);
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Log.TaskFailed(log, "rotating the log of container " + container.Id, Log.Text(e)); // Continue with the other containers.
            }
        }
    }

    private async Task RotateAsync(Container container, CancellationToken cancellation)
    {
        string folder = options.PodLogDir(
            container.Labels.GetValueOrDefault(RuntimeLabels.PodNamespace, ""),
            container.Labels.GetValueOrDefault(RuntimeLabels.PodName, ""),
            container.Labels.GetValueOrDefault(RuntimeLabels.PodUid, ""));
        string path = Path.Combine(folder, container.Metadata.Name,
            container.Metadata.Attempt.ToString(CultureInfo.InvariantCulture) + ".log");
        ReopenContainerLogRequest reopen = new() { ContainerId = container.Id };
        if (!File.Exists(path))
        {
            // The log or its folder was deleted, or a rotation was interrupted. The runtime's open file would grow without a limit.
            if (container.Labels.ContainsKey(RuntimeLabels.PodUid))
            {
                await cri.Runtime.ReopenContainerLogAsync(reopen, cancellationToken: cancellation);
            }

            return;
        }

        if (new FileInfo(path).Length < options.ContainerLogBytesMax)
        {
            return;
        }

        await KeepAFewAsync(path, cancellation);
        string old = NextNameOf(path, time.GetUtcNow().UtcDateTime);
        UnsyncedFile.Rename(path, old);
        try
        {
            await cri.Runtime.ReopenContainerLogAsync(reopen, cancellationToken: cancellation);
        }
        catch (RpcException)
        {
            UnsyncedFile.Rename(old, path); // Undo the rename: the runtime is still writing to the old file.
            throw;
        }
    }

    // Leaves room for two more files: the new log, and the one rotated now, which stays uncompressed for readers that have it open.
    private async Task KeepAFewAsync(string path, CancellationToken cancellation)
    {
        // Match by prefix: the search pattern "0.log.*" would also match "0.log".
        string[] all = [.. Directory.EnumerateFiles(Path.GetDirectoryName(path)!)
            .Where(f => f.StartsWith(path + ".", StringComparison.Ordinal))];
        foreach (string half in all.Where(f => f.EndsWith(Unfinished, StringComparison.Ordinal) || all.Contains(f + Compressed)))
        {
            File.Delete(half);
        }

        string[] newestFirst = [.. all.Where(File.Exists).OrderDescending(StringComparer.Ordinal)];
        foreach (string excess in newestFirst.Skip(options.ContainerLogFilesMax - 2))
        {
            File.Delete(excess);
        }

        foreach (string plain in newestFirst.Take(options.ContainerLogFilesMax - 2)
            .Where(f => !f.EndsWith(Compressed, StringComparison.Ordinal)))
        {
            await CompressAsync(plain, cancellation);
        }
    }

    private async Task CompressAsync(string path, CancellationToken cancellation)
    {
        await using (FileStream? from = RegularFile.Open(options.PodLogsDir, path))
        {
            if (from is null)
            {
                File.Delete(path); // The file is a planted symlink or special file, not a log.
                return;
            }

            await using FileStream to = new(path + Unfinished, FileMode.CreateNew); // CreateNew never follows a symlink.
            await using GZipStream zip = new(to, CompressionLevel.Fastest);
            await from.CopyToAsync(zip, cancellation);
        }

        UnsyncedFile.Rename(path + Unfinished, path + Compressed);
        File.Delete(path);
    }
}
