using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Client.Models;

/// <summary>Deletes a webhook configuration that another release has left. Without a server behind it, it refuses all writes.</summary>
internal sealed class StaleWebhooks(KubeClient client, string name, TimeProvider time, ILogger log)
{
    /// <summary>Longer than two periods in which a live replica of the other release renews the configuration.</summary>
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(70);

    /// <summary>Ends once the configuration is absent, so that it leaves that of the next upgrade alone.</summary>
    public async Task RemoveAsync(string stage, CancellationToken leading)
    {
        GroupVersionResource resource = WebhookStages.ResourceOf(stage);
        ObjectKey key = new("", WebhookStages.ConfigurationName(name, client.Config.Namespace));
        string? lastVersion = null;
        while (true)
        {
            try
            {
                if (await FindAsync(resource, key, leading).ConfigureAwait(false) is not { } stale)
                {
                    return;
                }

                if (stale.ResourceVersion == lastVersion)
                {
                    DeleteOptions unchanged = new() { PreconditionUid = stale.Uid, PreconditionResourceVersion = lastVersion };
                    await client.DeleteAsync(resource, key, unchanged, leading).ConfigureAwait(false);
                    OperatorLog.WebhooksRemoved(log, resource.Resource, key.Name);
                }

                lastVersion = stale.ResourceVersion;
            }
            catch (Exception e) when (!leading.IsCancellationRequested)
            {
                OperatorLog.WebhooksKept(log, resource.Resource, key.Name, e.Message);
            }

            await time.DelayAsync(Pause, leading).ConfigureAwait(false);
        }
    }

    private async Task<KubeObject?> FindAsync(GroupVersionResource resource, ObjectKey key, CancellationToken cancellation)
    {
        try
        {
            KubeObject found = await client.GetAsync(resource, key, cancellation).ConfigureAwait(false);
            bool isOurs = found.Root.Items("webhooks").Any(static webhook => webhook.Text("name") == WebhookStages.Probe);
            return isOurs ? found : null;
        }
        catch (StatusException e) when (e.Code is 403 or 404)
        {
            return null; // An operator that never had this stage has no right to look.
        }
    }
}
