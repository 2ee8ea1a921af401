using System.Runtime.InteropServices;

namespace Kapell.Cli.Up;

/// <summary>Runs until Ctrl-C or a service manager's signal.</summary>
internal static class Foreground
{
    public static async Task RunAsync(Func<CancellationToken, Task> work)
    {
        using CancellationTokenSource stopping = new();
        int asked = 0;
        void Stop(PosixSignalContext context)
        {
            // The first signal stops cleanly; the second one is left to the runtime, which ends the process.
            if (Interlocked.Increment(ref asked) == 1)
            {
                context.Cancel = true;
                stopping.Cancel();
            }
        }

        using PosixSignalRegistration interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
        using PosixSignalRegistration terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);
        try
        {
            await work(stopping.Token);
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            // A requested stop is a normal exit. The caller stops the components by disposing them.
        }
    }
}
