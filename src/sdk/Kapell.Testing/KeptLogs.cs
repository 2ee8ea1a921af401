using System.Globalization;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;

namespace Kapell.Testing;

/// <summary>Copies the log files of a cluster or store to a folder of their own that outlives it.</summary>
/// <param name="source">The folder with the log files.</param>
/// <param name="parent">The folder that the options name. Empty: logs are kept only on request, in the temporary folder.</param>
/// <param name="name">A name that no other cluster or store has.</param>
internal sealed class KeptLogs(string source, string parent, string name)
{
    public const string Variable = "KAPELL_TEST_LOGS";
    private readonly Lock _gate = new(); // Guards _target and its files: tests that share a cluster can fail at the same time.
    private string? _target;

    public static string DefaultParent => Environment.GetEnvironmentVariable(Variable) ?? "";

    /// <summary>The message of a component's failure without its next step, which names a log file that is about to be deleted.</summary>
    public static string? Reason(Exception? failure) => (failure as UpException)?.Why ?? failure?.Message;

    /// <summary>Copies the logs as they are now, and returns the folder.</summary>
    public string Keep()
    {
        lock (_gate)
        {
            _target ??= Path.GetFullPath(Path.Combine(parent.Length > 0 ? parent : Path.Combine(Path.GetTempPath(), "kapell-logs"),
                string.Create(CultureInfo.InvariantCulture, $"{TimeProvider.System.GetUtcNow():yyyyMMdd-HHmmss}-{name}")));
            Directory.CreateDirectory(_target);
            foreach (string file in Directory.Exists(source) ? Directory.GetFiles(source) : [])
            {
                // The files are still open for writing, so on Windows the reader needs FileShare.ReadWrite.
                using FileStream from = new(file, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
                using FileStream to = UnsyncedFile.Create(Path.Combine(_target, Path.GetFileName(file)));
                from.CopyTo(to);
            }

            return _target;
        }
    }

    /// <summary>Keeps the logs if the options name a folder, and returns the last line for the failure's message.</summary>
    public string AfterFailure()
    {
        try
        {
            return parent.Length > 0 ? $"\nall logs: {Keep()}" : $"\nto keep all logs, set LogFolder in the options, or {Variable}";
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            _target = null;
            return $"\nthe logs could not be kept in {parent}: {e.Message}";
        }
    }

    /// <summary>Updates the kept copies, if there are any, before the source folder is deleted.</summary>
    public void Complete()
    {
        if (_target is not null)
        {
            Keep();
        }
    }
}
