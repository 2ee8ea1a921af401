using System.Text;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Controllers;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;
using Xunit;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>One end-to-end test per controller, which fails if that controller is disabled.</summary>
public sealed class ControllerTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    // Controllers that are off by default and have their own tests.
    private static readonly string[] Elsewhere = ["bootstrap-signer-controller", "token-cleaner-controller", "kubelet-serving-approver"];
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    public static TheoryData<string> Names => [.. ControllerWork.All.Select(static w => w.Controller)];

    [Fact]
    public void Every_controller_has_a_test() =>
        Assert.Equal(ControllerRegistry.All.Select(static c => c.Name).Distinct().Except(Elsewhere).Order(),
            ControllerWork.All.Select(static w => w.Controller).Order());

    [Theory]
    [MemberData(nameof(Names))]
    public async Task Every_controller_reconciles_its_objects(string controller)
    {
        ControllerWork work = ControllerWork.All.Single(w => w.Controller == controller);
        string ns = "of-" + controller.Replace("-controller", "", StringComparison.Ordinal); // at most 63 characters
        await cluster.EnsureNamespaceAsync(ns);
        foreach (string yaml in work.Yaml.Split("---", StringSplitOptions.RemoveEmptyEntries)
            .Where(static y => !string.IsNullOrWhiteSpace(y)))
        {
            (GroupVersionResource resource, bool hasNamespace) = ResourceOf(yaml);
            await cluster.CreateAsync(resource, hasNamespace ? ns : "", yaml);
        }

        ObjectKey key = new(HasNamespace(work.Resource.Resource) ? ns : "", work.Name == "NS" ? ns : work.Name);
        if (work.Deletes)
        {
            await cluster.Client.DeleteAsync(work.Resource, key, DeleteOptions.None, None);
        }

        TimeSpan rest = TimeSpan.FromMilliseconds(200);
        await cluster.UntilAsync<KubeObject>($"what the {controller} does", async () =>
        {
            if (work.Step > TimeSpan.Zero)
            {
                await cluster.JumpAsync(work.Step);
                // Wait longer each round: a busy machine is slow, and each clock jump may expire the controller manager's lease.
                rest += rest < TimeSpan.FromSeconds(1.5) ? TimeSpan.FromMilliseconds(200) : TimeSpan.Zero;
                await Task.Delay(rest, None); // lets due timers run, such as lease renewals
                if (work.Step > TimeSpan.FromHours(1))
                {
                    // Such a jump expires the controllers' tokens, so the retries that it releases fail. This one outlasts only back-offs.
                    await cluster.JumpAsync(TimeSpan.FromMinutes(17));
                    await Task.Delay(rest, None);
                }
            }

            return key.Name.Length > 0 ? await TryGetAsync(work.Resource, key)
                // A case without a name searches the list for a matching object; a deletion can be awaited only by name.
                : (await cluster.Client.ListAsync(work.Resource, key.Namespace, None)).Items.FirstOrDefault(work.Then!);
        }, o => work.Then is { } then ? o is not null && then(o) : o is null);
    }

    private async Task<KubeObject?> TryGetAsync(GroupVersionResource resource, ObjectKey key)
    {
        try
        {
            return await cluster.Client.GetAsync(resource, key, None);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }

    private static (GroupVersionResource Resource, bool HasNamespace) ResourceOf(string yaml)
    {
        KubeObject o = KubeObject.From(YamlToJson.Convert(Encoding.UTF8.GetBytes(yaml), out _)!);
        string[] version = o.ApiVersion.Split('/');
        string kind = o.Kind.ToLowerInvariant(),
            plural = kind.EndsWith("ss", StringComparison.Ordinal) ? kind + "es" : kind.EndsWith('s') ? kind : kind + "s";
        return (new GroupVersionResource(version.Length == 2 ? version[0] : "", version[^1], plural), HasNamespace(plural));
    }

    private static bool HasNamespace(string resource) =>
        resource is not ("namespaces" or "nodes" or "persistentvolumes" or "certificatesigningrequests" or "storageversionmigrations"
            or "volumeattachments" or "clustertrustbundles" or "devicetaintrules"
            or "volumeattributesclasses");
}
