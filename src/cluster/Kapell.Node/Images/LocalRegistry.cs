using System.Runtime.Versioning;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.Objects;
using Kapell.Component;
using Kapell.Machinery;
using Kapell.Node.Runtime;

namespace Kapell.Node.Images;

/// <summary>Runs the registry of <c>up --registry</c>, and announces it to tools such as Tilt (KEP-1755).</summary>
/// <param name="nodes">Lists the cluster's running nodes on this machine.</param>
[SupportedOSPlatform("linux")]
internal sealed class LocalRegistry(Func<IEnumerable<NodeRuntime>> nodes) : IStartExtension, IAsyncDisposable
{
    private const string Field = "localRegistryHosting.v1";
    private static readonly ObjectKey Announcement = new("kube-public", "local-registry-hosting");
    private RegistryServer? _server;

    public async Task CompleteAsync(ServerRole role, CancellationToken stopping)
    {
        PushedImages images = new(role.Layout, role.Time);
        if (role.Options.RegistryPort != 0)
        {
            await role.Parts.StepAsync("registry for pushes", async () =>
            {
                ImageStore archives = new(role.Options.Images, role.Parts.Say) { OwnFolder = role.Layout.OwnImages };
                _server = new RegistryServer(images, image => RefreshAsync(image, archives), role.Time);
                await _server.StartAsync(role.Options.RegistryPort, stopping);
                await new ApiServerWait(role).AsAdministratorAsync(
                    client => client.SetDataAsync(Announcement, Field, TextFor(images), stopping), stopping);
                return $"{images.Host}, without a password: every user of this machine can push";
            });
        }
        else if (images.Host is not null)
        {
            await new ApiServerWait(role).AsAdministratorAsync(client => WithdrawAsync(client, images, stopping), stopping);
        }
    }

    public ValueTask DisposeAsync() => _server?.DisposeAsync() ?? ValueTask.CompletedTask;

    private static string TextFor(PushedImages images) => $"host: \"{images.Host}\"\n";

    private static async Task WithdrawAsync(KubeClient client, PushedImages images, CancellationToken stopping)
    {
        KubeObject? map = await client.FindAsync(Resources.ConfigMaps, Announcement, stopping);
        if (map?.ToNode()["data"].Text(Field) == TextFor(images))
        {
            await client.SetDataAsync(Announcement, Field, null, stopping);
        }
    }

    /// <summary>Updates the nodes that have the tag, where a pod with the policy IfNotPresent would run the old content.</summary>
    private Task RefreshAsync(string image, ImageStore archives)
    {
        archives.RecordPush(image);
        return Task.WhenAll(nodes().Select(node => node.RefreshAsync(image, CancellationToken.None)));
    }
}
