using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Machines;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Node.Contexts;

/// <summary>
/// A user's kubeconfig. Under sudo a shell of that user reads and writes it, because root must not follow the links in a user's home.
/// </summary>
/// <param name="Account">The <c>UID:GID</c> of the user who called sudo; null for this process's own user.</param>
internal sealed record UserFile(string FullName, string? Account)
{
    private static readonly TimeSpan LockWaitMax = TimeSpan.FromSeconds(30);

    /// <summary>The file that kubectl creates, and leaves empty, while it changes a kubeconfig. Kapell writes its PID into it.</summary>
    private string LockName => FullName + ".lock";

    /// <summary>Chooses the calling user's file: the first of <c>KUBECONFIG</c> that exists, else its last, else the usual one.</summary>
    public static async Task<UserFile> OfCallerAsync(CancellationToken stopping)
    {
        string home = Environment.GetFolderPath(Environment.SpecialFolder.UserProfile, Environment.SpecialFolderOption.DoNotVerify);
        string? account = null;
        if (Platform.IsLinux && Environment.IsPrivilegedProcess
            && Environment.GetEnvironmentVariable("SUDO_USER") is { Length: > 0 } user and not "root")
        {
            string[] entry = (await HostProcess.RunAsync("getent", ["passwd", "--", user], stopping)).Output.Trim().Split(':');
            if (entry is not [_, _, var id, var group, _, ['/', ..] folder, ..])
            {
                throw new IOException($"the account {user} has no home folder");
            }

            (account, home) = ($"{id}:{group}", folder);
        }

        // The kubeconfig in a data folder is that cluster's own, and its components use the current context.
        string[] named = [.. (Environment.GetEnvironmentVariable("KUBECONFIG") ?? "")
            .Split(Path.PathSeparator, StringSplitOptions.RemoveEmptyEntries).Select(static f => Path.GetFullPath(f))
            .Where(static f => !IsOfCluster(f))];
        string chosen = named.FirstOrDefault(File.Exists) ?? named.LastOrDefault(Path.Combine(home, ".kube", "config"));
        if (IsOfCluster(chosen))
        {
            throw new IOException($"{chosen} is a link to a cluster's own kubeconfig");
        }

        return new UserFile(chosen, account);
    }

    /// <summary>Replaces the file atomically, under kubectl's lock. A link stays a link.</summary>
    /// <param name="edit">Gets the text, which is empty for a missing file, and returns the new text.</param>
    public async Task EditAsync(Func<string, string> edit, TimeProvider time, CancellationToken stopping)
    {
        await LockAsync(time, stopping);
        try
        {
            string before = await ReadAsync(FullName), after = edit(before);
            if (after != before)
            {
                await WriteAsync(after);
            }
        }
        finally
        {
            await UnlockAsync();
        }
    }

    private static bool IsOfCluster(string file) => File.Exists(file) && Target(file) is var real
        && new ClusterLayout(Path.GetDirectoryName(real)!) is var layout && layout.Kubeconfig == real && File.Exists(layout.LockFile);

    private static string Target(string file) =>
        new FileInfo(file).LinkTarget is null ? file : File.ResolveLinkTarget(file, returnFinalTarget: true)!.FullName;

    private async Task LockAsync(TimeProvider time, CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        int otherFailures = 0;
        while (true)
        {
            try
            {
                await CreateLockAsync();
                return;
            }
            catch (IOException) when (time.GetElapsedTime(began) < LockWaitMax && (File.Exists(LockName) || ++otherFailures < 5))
            {
                // A failure without a lock file is a race with its holder, or lasting.
                await BreakLockOfKilledAsync();
                await time.DelayAsync(TimeSpan.FromMilliseconds(30), stopping);
            }
            catch (IOException) when (File.Exists(LockName))
            {
                throw new UpException($"another program holds {LockName}", "if no kubectl is changing the kubeconfig, remove that file");
            }
        }
    }

    private async Task BreakLockOfKilledAsync()
    {
        // The second read excludes a holder that has unlocked and ended since the first.
        string text = await ReadAsync(LockName);
        if (Platform.IsLinux && int.TryParse(text, out int holder) && !Signals.IsAlive(holder) && await ReadAsync(LockName) == text)
        {
            await UnlockAsync();
        }
    }

    /// <summary>Takes the lock. A full disk may refuse only the PID, and then the empty file must go, or it would block kubectl.</summary>
    private async Task CreateLockAsync()
    {
        if (Account is not null)
        {
            await ShellAsync($"""
                mkdir -p "$(dirname "$0")"; set -C; exec >"$0"
                if ! echo {Environment.ProcessId}; then rm -f "$0"; echo "cannot write $0" >&2; exit 1; fi
                """, LockName);
            return;
        }

        Directory.CreateDirectory(Path.GetDirectoryName(FullName)!);
        await using FileStream file = new(LockName, FileMode.CreateNew, FileAccess.Write, FileShare.ReadWrite | FileShare.Delete, 0);
        try
        {
            await file.WriteAsync(Encoding.ASCII.GetBytes($"{Environment.ProcessId}"));
        }
        catch (IOException)
        {
            File.Delete(LockName);
            throw;
        }
    }

    private async Task UnlockAsync()
    {
        if (Account is not null)
        {
            await ShellAsync("rm -f \"$0\"", LockName);
            return;
        }

        File.Delete(LockName);
    }

    private async Task<string> ReadAsync(string file)
    {
        try
        {
            return Account is null ? await File.ReadAllTextAsync(file) : await ShellAsync("cat \"$0\" || [ ! -e \"$0\" ]", file);
        }
        catch (Exception e) when (e is FileNotFoundException || (file == LockName && e is IOException or UnauthorizedAccessException))
        {
            return ""; // kubectl's lock has no read permission
        }
    }

    private async Task WriteAsync(string text)
    {
        if (Account is null)
        {
            DurableFile.WriteText(Target(FullName), text);
            return;
        }

        // The length shows whether this process was killed while it wrote to the pipe.
        await ShellAsync($"""
            file=$(readlink -f "$0"); draft=$(mktemp "$file.XXXXXX"); trap 'rm -f "$draft"' EXIT
            cat >"$draft"; [ "$(wc -c <"$draft")" -eq {Encoding.UTF8.GetByteCount(text)} ]
            sync "$draft"; mv -f "$draft" "$file"
            """, FullName, text);
    }

    private async Task<string> ShellAsync(string script, string file, string input = "")
    {
        string[] ids = Account!.Split(':'); // only called for another user
        ProcessResult result = await HostProcess.RunAsync("setpriv",
            [$"--reuid={ids[0]}", $"--regid={ids[1]}", "--init-groups", "--reset-env", "/bin/sh", "-ec", "umask 077; " + script, file],
            CancellationToken.None, directory: "/", input: input);
        if (result.ExitCode != 0)
        {
            throw new IOException(result.Error.Trim());
        }

        return result.Output;
    }
}
