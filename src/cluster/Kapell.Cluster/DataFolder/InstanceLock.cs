using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Cluster.DataFolder;

/// <summary>Locks a data folder for one running kapell, with an advisory lock that the kernel drops when the process dies.</summary>
internal sealed class InstanceLock : IDisposable
{
    private readonly FileStream _file;
    private readonly string _pidFile;

    private InstanceLock(FileStream file, string pidFile)
    {
        _file = file;
        _pidFile = pidFile;
    }

    /// <exception cref="UpException">Another process holds the lock, or the folder cannot be written.</exception>
    public static InstanceLock Take(ClusterLayout layout)
    {
        try
        {
            Directory.CreateDirectory(layout.DataDir);
            FileStream file = new(layout.LockFile, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
            try
            {
                UnsyncedFile.WriteText(layout.PidFile, Environment.ProcessId + "\n");
            }
            catch
            {
                file.Dispose(); // or a full disk would look like another holder of the lock
                throw;
            }

            File.Delete(layout.ReadyFile);
            File.Delete(layout.WaitingFile);
            File.Delete(layout.FaultsFile);
            if (File.Exists(layout.StopReasonFile))
            {
                File.Delete(layout.StopReasonFile);
            }

            return new InstanceLock(file, layout.PidFile);
        }
        catch (IOException) when (Holder(layout) is { } pid)
        {
            throw new UpException($"another kapell (process {pid}) runs on {layout.DataDir}",
                $"stop it with: kapell down --data-dir {ShellText.Quote(layout.DataDir)}; or choose another folder with --data-dir");
        }
        catch (UnauthorizedAccessException e)
        {
            throw new UpException($"{layout.DataDir} cannot be written: {e.Message}",
                "choose another folder with --data-dir, or run as its owner");
        }
        catch (IOException e)
        {
            throw new UpException($"{layout.DataDir} cannot be used: {e.Message}", "make room or choose another folder with --data-dir");
        }
    }

    /// <summary>The id of the process that holds the lock: null if the folder is not locked, 0 if the id is unknown.</summary>
    public static int? Holder(ClusterLayout layout)
    {
        if (!File.Exists(layout.LockFile))
        {
            return null;
        }

        try
        {
            // Read access is enough to detect the lock, and users other than the cluster's owner have no more.
            using FileStream probe = new(layout.LockFile, FileMode.Open, FileAccess.Read, FileShare.Read); // two probes share it
            return null;
        }
        catch (IOException)
        {
            return ReadPid(layout);
        }
    }

    public void Dispose()
    {
        File.Delete(_pidFile);
        _file.Dispose();
    }

    private static int ReadPid(ClusterLayout layout)
    {
        try
        {
            return int.TryParse(File.ReadAllText(layout.PidFile), out int pid) ? pid : 0;
        }
        catch (IOException)
        {
            return 0; // the holder is writing the file, or has just deleted it
        }
    }
}
