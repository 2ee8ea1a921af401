using System.Text.Json.Nodes;
using k8s.Models;
using Kapell.Client;
using Kapell.Client.Models;
using Kapell.Client.Webhooks;
using Kapell.Machinery;
using Kapell.TestKit;
using Microsoft.Extensions.DependencyInjection;
using Assert = Xunit.Assert;

namespace Kapell.Libraries.Tests;

/// <summary>Installs, upgrades and rolls back <see cref="SiteOperator{TPage}"/>. Kapell.Differential runs this on upstream too.</summary>
internal static class SiteReleases
{
    public static async Task LoseNoFieldAsync(KubeClient client, Func<Action<IServiceCollection>, Task<IAsyncDisposable>> start)
    {
        IKubeApi kube = client.Typed("test").In("default");
        await using (await start(SiteOperator<Page>.Add))
        {
            await ServedAsync(() => ApplyV1Async(kube, count: 2));
            await FollowsItsSecretAsync(kube);
            await IsRefusedAsync("a site never shrinks", ApplyV1Async(kube, count: 1));
            await IsRefusedAsync("failed: ", ApplyV1Async(kube, count: -1));
        }

        await using (await start(AddSecondRelease))
        {
            List<ColoredPage> pages = [new("home", "red"), new("about", "blue")];
            await ServedAsync(() => ChangeAsync<Site<ColoredPage>>(kube, site => site.Spec = site.Spec with { Pages = pages }));
            await IsRefusedAsync("the site has pages", kube.DeleteAsync<SiteV1>("shop"));
        }

        await using (await start(SiteOperator<Page>.Add))
        {
            await ServedAsync(() => ApplyV1Async(kube, count: 3));
            await ChangeAsync<SiteV1>(kube, static site => site.Spec.Count = 4);
            await ChangeAsync<Site<Page>>(
                kube, static site => site.Spec = site.Spec with { Pages = [new("new"), new("about"), new("home", "Home")] });
            JsonObject scale = new() { ["spec"] = new JsonObject { ["replicas"] = 5 } };
            await client.PatchAsync(
                KubeModels.ResourceOf<Site<Page>>(), new("default", "shop"), PatchKind.Merge, scale, RequestOptions.For("scale"), default);

            Site<ColoredPage> kept = await UntilAsync(kube, static status => status.Replicas == 5);
            Assert.Equal([new("new", null, "new"), new("about", "blue", "about"), new("home", "red", "Home")], kept.Spec.Pages!);
            Assert.Equal(kept.Generation(), kept.Status!.Conditions!.Single().ObservedGeneration);
            Assert.Null(kept.Metadata.Annotations);
            Assert.Equal(["v1", "v2"], await ServedVersionsAsync(kube));
        }

        await using (await start(AddSecondRelease))
        {
            await ServedAsync(async () => Assert.Equal(5, (await kube.GetAsync<SiteV3>("shop"))?.Spec.Replicas));
        }
    }

    private static void AddSecondRelease(IServiceCollection services)
    {
        SiteOperator<ColoredPage>.Add(services);
        services.AddKubeConversion<SiteV3, Site<ColoredPage>>(
            static site => new() { Spec = site.Spec, Status = site.Status },
            static site => new() { Spec = site.Spec, Status = site.Status });
    }

    private static async Task<IEnumerable<string>> ServedVersionsAsync(IKubeApi kube) =>
        (await kube.GetAsync<V1CustomResourceDefinition>("sites.example.com"))!.Spec.Versions
            .Where(static version => version.Served).Select(static version => version.Name).Order();

    private static async Task FollowsItsSecretAsync(IKubeApi kube)
    {
        await UntilAsync(kube, static status => status.Conditions is [{ Status: "False" }]);
        foreach (string password in (string[])["first", "second"])
        {
            Dictionary<string, string> data = new() { ["password"] = password };
            await kube.ApplyAsync(new V1Secret { Metadata = new() { Name = "login" }, StringData = data });
            await UntilAsync(kube, status => status.Password == password && status.Conditions is [{ Status: "True" }]);
        }
    }

    // An API server takes a changed definition into use a moment after it has stored it.
    private static Task<Exception?> ServedAsync(Func<Task> write) =>
        Wait.ForAsync(async () => await Xunit.Record.ExceptionAsync(write), static error => error is null);

    private static Task<SiteV1> ApplyV1Async(IKubeApi kube, int count) =>
        kube.ApplyAsync(new SiteV1 { Metadata = new() { Name = "shop" }, Spec = new() { Login = "login", Count = count } });

    private static async Task ChangeAsync<T>(IKubeApi kube, Action<T> change)
        where T : CustomResource => await kube.PatchAsync((await kube.GetAsync<T>("shop"))!, change);

    private static async Task IsRefusedAsync(string reason, Task write) =>
        Assert.Contains(reason, (await Assert.ThrowsAsync<StatusException>(() => write)).Message, StringComparison.Ordinal);

    private static async Task<Site<ColoredPage>> UntilAsync(IKubeApi kube, Func<SiteStatus, bool> holds) =>
        (await Wait.ForAsync(() => kube.GetAsync<Site<ColoredPage>>("shop"), site => site?.Status is { } status && holds(status)))!;
}
