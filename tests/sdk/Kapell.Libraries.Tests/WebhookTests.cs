using System.Text.Json.Nodes;
using k8s.Models;
using Kapell.Client.Models;
using Kapell.Client.Operators;
using Kapell.Client.Webhooks;
using Kapell.Machinery;
using Kapell.Testing;
using Microsoft.Extensions.DependencyInjection;
using Xunit;

namespace Kapell.Libraries.Tests;

public sealed class WebhookTests
{
    private static readonly TestClusterOptions Server = new() { ApiServerOnly = true, StartTimeout = TimeSpan.FromMinutes(3) };

    [Fact]
    public async Task An_operator_is_upgraded_and_rolled_back_without_losing_a_field()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(Server);
        await SiteReleases.LoseNoFieldAsync(cluster.CreateClient(), async release => await TestOperator.StartAsync(cluster, release));
    }

    [Fact]
    public async Task A_rollback_removes_the_webhooks_that_the_older_release_lacks()
    {
        static void First(IServiceCollection services) => services.AddKubeController<Site<Page>, SiteOperator<Page>>()
            .ConfigureKubeOperator(static o => o.Name = "sites");
        static void Second(IServiceCollection services) => First(services.AddKubeMutator<Site<Page>, SiteOperator<Page>>());
        static void Third(IServiceCollection services) => Second(services.AddKubeValidator<Site<Page>, SiteOperator<Page>>());
        await using TestCluster cluster = await TestCluster.StartAsync(Server);
        IKubeApi kube = cluster.CreateClient().Typed("test");
        async Task<T> LaterAsync<T>(Func<Task<T>> read)
        {
            await cluster.AdvanceAsync(TimeSpan.FromSeconds(3));
            return await read();
        }

        await (await TestOperator.StartAsync(cluster, Third)).DisposeAsync();
        await using (await TestOperator.StartAsync(cluster, Second))
        {
            Assert.Single(await LaterAsync(() => kube.ListAsync<V1ValidatingWebhookConfiguration>())); // It may be in a rollout.
            await cluster.UntilAsync(() => LaterAsync(() => kube.ListAsync<V1ValidatingWebhookConfiguration>()), all => all.Count == 0);

            // A tool that prunes the manifests deletes this owner.
            V1OwnerReference owner = (await kube.ListAsync<V1MutatingWebhookConfiguration>()).Single().OwnerReferences().Single();
            Assert.Equal((await kube.GetAsync<V1ClusterRole>("sites-mutate-operators")).Uid(), owner.Uid);
        }

        await using TestOperator first = await TestOperator.StartAsync(cluster, First);
        await cluster.UntilAsync(() => LaterAsync(() => kube.ListAsync<V1MutatingWebhookConfiguration>()), all => all.Count == 0);
    }

    [Fact]
    public async Task A_deleted_CA_is_replaced_and_the_API_server_trusts_the_new_one()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(Server);
        await using TestOperator sites = await TestOperator.StartAsync(cluster, SiteOperator<Page>.Add);
        IKubeApi kube = cluster.CreateClient().Typed("test");
        async Task<string> BundleAsync()
        {
            await cluster.AdvanceAsync(TimeSpan.FromSeconds(10));
            V1CustomResourceDefinition definition = (await kube.GetAsync<V1CustomResourceDefinition>("sites.example.com"))!;
            return Convert.ToBase64String(definition.Spec.Conversion.Webhook.ClientConfig.CaBundle);
        }

        string first = await BundleAsync();
        Assert.True(await kube.In("operators").DeleteAsync<V1Secret>("sites-webhooks"));
        await cluster.UntilAsync(BundleAsync, bundle => bundle != first);
        await cluster.UntilAsync(
            () => sites.Services.GetRequiredService<IHostedWebhooks>().TroubleAsync(default), static why => why is null);
    }

    [Fact]
    public void A_CA_is_trusted_for_months_before_it_signs_and_after_it_has_stopped()
    {
        List<(List<string> Trusted, string Signer)> weeks = [];
        for (int week = 0; week < 160; week++)
        {
            DateTimeOffset now = DateTimeOffset.UnixEpoch.AddYears(50).AddDays(7 * week);
            List<string> trusted = Authorities.Renew(weeks.LastOrDefault().Trusted ?? [], now);
            string signer = Authorities.Signer(trusted, now);
            Assert.All(weeks.TakeLast(10), earlier => Assert.True(earlier.Trusted.Contains(signer) && trusted.Contains(earlier.Signer)));
            Assert.InRange(trusted.Count, 1, 3);
            Assert.DoesNotContain("PRIVATE", Authorities.Bundle(trusted));
            weeks.Add((trusted, signer));
        }

        Assert.Equal(6, weeks.DistinctBy(static week => week.Signer).Count());
    }

    [Theory]
    [InlineData("nonsense")]
    [InlineData("""{"was": {"spec": {"pages": 7}}, "returns": {"spec": {}}}""")]
    [InlineData("""{"was": {"kind": "Pod", "metadata": {"uid": "x"}}, "returns": {"kind": "Site", "metadata": {}}}""")]
    public void An_edited_annotation_does_not_break_a_conversion(string annotation)
    {
        ServiceCollection services = new();
        SiteOperator<Page>.Add(services);
        using ServiceProvider provider = services.BuildServiceProvider();
        SiteV1 site = new() { Metadata = new() { Name = "a" }, Spec = new() { Login = "l", Count = 2 } };
        site.SetAnnotation("conversion.kapell.io/v2", annotation);

        JsonObject converted = VersionPair.Convert(provider.GetServices<VersionPair>(), site.ToNode(), "example.com/v2");

        JsonObject expected = new Site<Page> { Metadata = new() { Name = "a" }, Spec = new("l", 2) }.ToNode();
        Assert.True(expected.SameAs(converted), converted.ToJsonString());
    }
}
