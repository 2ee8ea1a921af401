using Kapell.Base;
using Kapell.Client;
using Kapell.Controllers.Running;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Controllers.StorageMigrations;

/// <summary>Starts a controller once the API server serves its API group, which is disabled by default.</summary>
/// <param name="path">The group's discovery path, such as <c>/apis/storagemigration.k8s.io/v1beta1</c>.</param>
internal sealed class OptionalController(KubeClient client, string path, TimeProvider time, ILogger log, Func<IController> create)
    : IController
{
    private static readonly TimeSpan Pause = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(5);

    public async Task RunAsync(CancellationToken cancellation)
    {
        while (true)
        {
            TimeSpan pause = Pause;
            try
            {
                await client.GetPathAsync(path, cancellation);
                break;
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                // The API is not enabled: check again later.
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                Log.Trouble(log, path, "API discovery failed, trying again: " + ExceptionText.Of(e));
                pause = RetryPause;
            }

            await time.DelayAsync(pause, cancellation);
        }

        await create().RunAsync(cancellation);
    }
}
