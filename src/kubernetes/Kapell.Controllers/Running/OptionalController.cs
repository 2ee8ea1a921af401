using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Controllers.Running;

/// <summary>
/// Starts a controller once the API server serves its resource. The resource may be off by default, or unknown to an older server.
/// </summary>
/// <param name="versions">The versions of the resource that the controller can use, the preferred one first.</param>
/// <param name="create">Creates the controller for the served version. Clients and event recorders must be created beforehand.</param>
internal sealed class OptionalController(KubeClient client, IReadOnlyList<GroupVersionResource> versions, TimeProvider time, ILogger log,
    Func<GroupVersionResource, IController> create) : IController
{
    private static readonly TimeSpan Pause = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan RetryPause = TimeSpan.FromSeconds(5);
    private IController? _controller; // kept across restarts, because informer handlers cannot be removed

    public async Task RunAsync(CancellationToken cancellation)
    {
        _controller ??= create(await WaitUntilServedAsync(cancellation));
        await _controller.RunAsync(cancellation);
    }

    private async Task<GroupVersionResource> WaitUntilServedAsync(CancellationToken cancellation)
    {
        while (true)
        {
            TimeSpan pause = Pause;
            foreach (GroupVersionResource resource in versions)
            {
                string path = "/apis/" + resource.ApiVersion;
                try
                {
                    KubeObject served = await client.GetPathAsync(path, cancellation);
                    if (served.Root.Items("resources").Any(r => r.Text("name") == resource.Resource))
                    {
                        return resource;
                    }
                }
                catch (StatusException e) when (e.IsNotFound)
                {
                    // The server does not serve this group version: try the next one.
                }
                catch (Exception e) when (!cancellation.IsCancellationRequested)
                {
                    Log.Trouble(log, path, "API discovery failed, trying again: " + ExceptionText.Of(e));
                    pause = RetryPause;
                    break;
                }
            }

            await time.DelayAsync(pause, cancellation);
        }
    }
}
