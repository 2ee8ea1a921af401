using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Client;
using Kapell.Kubelet.Cri;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Runtime;

/// <summary>Periodically rotates container logs by size and removes dangling log symlinks.</summary>
[SupportedOSPlatform("linux")]
internal sealed class Housekeeping(CriClient cri, KubeletOptions options, TimeProvider time, ILogger log)
{
    private static readonly TimeSpan LinksEvery = TimeSpan.FromMinutes(1);

    public Task RunAsync(CancellationToken cancellation) => Supervisor.RunAsync(
    [
        running => EveryAsync(options.ContainerLogsEvery, "rotating logs", new LogRotation(cri, options, time, log).RotateAsync, running),
        running => EveryAsync(LinksEvery, "removing links to old logs", _ =>
        {
            LogLinks.RemoveDead(options);
            return Task.CompletedTask;
        }, running),
    ], cancellation);

    private async Task EveryAsync(TimeSpan interval, string what, Func<CancellationToken, Task> action, CancellationToken cancellation)
    {
        while (true)
        {
            await time.DelayAsync(interval, cancellation);
            try
            {
                await action(cancellation);
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Failures.Count("kubelet");
                Log.TaskFailed(log, what, Log.Text(e));
            }
        }
    }
}
