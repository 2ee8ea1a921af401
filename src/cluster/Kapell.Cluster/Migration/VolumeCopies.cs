using System.Diagnostics;
using System.Globalization;
using System.Net.WebSockets;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Cluster.Migration;

/// <summary>Copies the source's volumes into a staging folder beside this server's volumes, and later renames them into place.</summary>
/// <param name="folder">This server's folder of volumes.</param>
/// <param name="patience">The deadline of a step, to which the time for reading a volume is added.</param>
[SupportedOSPlatform("linux")]
internal sealed class VolumeCopies(string folder, TimeSpan patience, Action<string> say)
{
    private const long SlowDiskBytesPerSecond = 1 << 20;
    private const string Onward = "The old pods stay stopped: the same command continues, and --undo starts them again";
    private const string Unpack = "tar -xpf - --numeric-owner --xattrs --xattrs-include='*' --warning=none && cat >/dev/null && sync -f .";

    // An exec's exit status can overtake the end of its output, as under Kapell 6f6b207e, so zeros follow the archive.
    private const string Pack = """
        if tar --version 2>&1 | grep -q 'GNU tar'; then set -- --sparse --xattrs --xattrs-exclude=security.selinux; fi
        tar -cf - "$@" .
        head -c 16777216 /dev/zero
        """;

    // In KiB. Only GNU tar keeps holes. du and stat fail if a running pod deletes a file meanwhile, and the sum is still printed.
    private const string Size = """
        if tar --version 2>&1 | grep -q 'GNU tar'; then du -sk . | cut -f1; exit; fi
        find . -exec stat -c '%i %s' {} + | sort -u | awk '{ sum += 4 * int(($2 + 4095) / 4096) } END { printf "%.0f", sum }'
        """;

    // Hashes all names with their types, modes and owners, and all contents. tar skips sockets. GNU's sha256sum escapes some names and
    // BusyBox's does not, so only its sums are taken.
    private const string Digest = """
        export LC_ALL=C
        { find . ! -type s -exec stat -c '%f %u %g %n' {} +
          find . -type f -exec sha256sum {} + | sed -n 's/^\\*\([0-9a-f]\{64\}\)  .*/\1/p'; } | sort | sha256sum
        """;

    private readonly string _staging = Path.Combine(folder, ".receiving-migration"); // backups skip folders with this prefix

    public string PathOf(string volume) => Below(folder, volume);

    /// <summary>Refuses volumes that do not fit on this disk, or a machine that cannot unpack them.</summary>
    public async Task CheckAsync(VolumeReaders readers, IReadOnlyList<SourceVolume> volumes, CancellationToken stopping)
    {
        Directory.CreateDirectory(folder);
        Directory.CreateDirectory(_staging, DurableFile.Private | UnixFileMode.UserExecute);
        if (volumes.Count > 0 && !(Environment.IsPrivilegedProcess
            && (await RunHereAsync(_staging, "tar --version", patience, stopping)).Contains("GNU tar", StringComparison.Ordinal)))
        {
            throw new UpException("copying volumes with their owners needs root and GNU tar", "install tar, and run the command with sudo");
        }

        long needed = 0, free = new DriveInfo(_staging).AvailableFreeSpace;
        foreach (SourceVolume volume in volumes.Where(volume => !Directory.Exists(Below(_staging, volume.Name))))
        {
            needed += await SizeAsync(readers, volume, stopping);
        }

        if (needed > free / 10 * 9)
        {
            throw new UpException($"the volumes hold {needed >> 20} MiB, and {folder} has {free >> 20} MiB free; a tenth must stay free",
                "make room, or name large volumes with --in-place; an --image with GNU tar keeps sparse files small");
        }
    }

    /// <summary>Copies a volume unless an earlier run has, and compares the copy with its original.</summary>
    public async Task CopyAsync(VolumeReaders readers, SourceVolume volume, CancellationToken stopping)
    {
        string copy = Below(_staging, volume.Name);
        long bytes = await SizeAsync(readers, volume, stopping);
        TimeSpan limit = patience + TimeSpan.FromSeconds(Math.Min(bytes / SlowDiskBytesPerSecond, 7 * 86400));
        async Task<bool> IsEqualAsync() =>
            await Task.WhenAll(AskAsync(readers, volume, Digest, limit, stopping), RunHereAsync(copy, Digest, limit, stopping))
                is [{ Length: > 0 } there, var here] && there == here;

        say($"copying the volume {volume.Name} ({bytes >> 20} MiB)");
        if (Directory.Exists(copy) && await IsEqualAsync())
        {
            return;
        }

        // The tar of a killed run may still write, so each attempt has its own folder.
        Array.ForEach([copy, .. Directory.GetDirectories(_staging, ".part-*")], FolderTree.Delete);
        string part = Directory.CreateDirectory(Path.Combine(_staging, $".part-{Guid.NewGuid():n}")).FullName;
        string? broken = await UnpackAsync(readers, volume, part, limit, stopping);
        DurableFile.Rename(part, copy);
        if (!await IsEqualAsync())
        {
            throw new UpException($"the copy of the volume {volume.Name} differs from {volume.Path} on {volume.Node}",
                $"{broken ?? "stop what still writes there; owners above 2097151 need an --image with GNU tar"}. {Onward}");
        }
    }

    /// <summary>Renames a copy into its place, unless an earlier run has.</summary>
    public void Install(string volume)
    {
        if (Directory.Exists(Below(_staging, volume)) || !Directory.Exists(PathOf(volume)))
        {
            DurableFile.Rename(Below(_staging, volume), PathOf(volume)); // fails if the copy is lost, or the place has files
        }
    }

    /// <summary>Deletes the copies that were not installed.</summary>
    public void Discard() => FolderTree.Delete(_staging);

    private static string Below(string parent, string volume) => volume is [not '.', ..] && !volume.Contains('/', StringComparison.Ordinal)
        ? Path.Combine(parent, volume) : throw new InvalidDataException($"\"{volume}\" is not the name of a volume");

    private static async Task<string> RunHereAsync(string place, string script, TimeSpan limit, CancellationToken stopping)
    {
        using Process shell = ChildProcess.Start("sh", ["-c", script], directory: place);
        return (await ChildProcess.FinishAsync(shell, "", limit, stopping)).Output;
    }

    private static async Task<string> AskAsync(VolumeReaders readers, SourceVolume volume, string script, TimeSpan limit,
        CancellationToken stopping)
    {
        byte[] answer = new byte[4096];
        using MemoryStream output = new(answer);
        await readers.RunAsync(volume, script, output, limit, stopping);
        return Encoding.UTF8.GetString(answer, 0, (int)output.Position);
    }

    private async Task<long> SizeAsync(VolumeReaders readers, SourceVolume volume, CancellationToken stopping) =>
        long.Parse(await AskAsync(readers, volume, Size, patience, stopping), CultureInfo.InvariantCulture) << 10;

    /// <returns>The error of the sending side, if the archive seems whole all the same.</returns>
    private async Task<string?> UnpackAsync(
        VolumeReaders readers, SourceVolume volume, string target, TimeSpan limit, CancellationToken stopping)
    {
        // tail keeps tar from blocking on its error output, which is read only at the end.
        using Process tar = ChildProcess.Start("sh", ["-c", $"{{ {Unpack} && echo whole; }} 2>&1 | tail -n 3"], directory: target);
        string? broken = null;
        try
        {
            await readers.RunAsync(volume, Pack, tar.StandardInput.BaseStream, patience, stopping);
        }
        catch (Exception e) when (e is WebSocketException || Polling.IsTransient(e, stopping))
        {
            broken = e.Message;
        }

        string said = (await ChildProcess.FinishAsync(tar, "", limit, stopping)).Output.Trim();
        if (said != "whole")
        {
            FolderTree.Delete(target);
            throw new UpException($"the volume {volume.Name} was not copied: {$"{broken} {said}".Trim()}",
                $"see that {folder} has room. {Onward}");
        }

        return broken;
    }
}
