using k8s.Models;
using Kapell.Client.Models;
using Kapell.Client.Queues;
using Kapell.Client.Webhooks;
using Microsoft.Extensions.DependencyInjection;

namespace Kapell.Libraries.Tests;

[KubernetesEntity(Group = "example.com", ApiVersion = "v2", Kind = "Site", PluralName = "sites")]
[ShortNames("si"), Scale(".spec.replicas", ".status.replicas")]
internal sealed class Site<TPage> : CustomResource<SiteSpec<TPage>, SiteStatus>;

internal sealed record SiteSpec<TPage>(string Secret, int Replicas = 1, List<TPage>? Pages = null);

internal sealed record SiteStatus(int Replicas, string Password, List<V1Condition>? Conditions);

/// <summary>A page of the first release.</summary>
internal record Page(string Name, string? Title = null);

/// <summary>A page of the second release.</summary>
internal sealed record ColoredPage(string Name, string? Color, string? Title = null) : Page(Name, Title);

[KubernetesEntity(Group = "example.com", ApiVersion = "v1", Kind = "Site", PluralName = "sites")]
internal sealed class SiteV1 : CustomResource<SiteV1Spec, SiteStatus>;

/// <summary>The version that the second release adds.</summary>
[KubernetesEntity(Group = "example.com", ApiVersion = "v3", Kind = "Site", PluralName = "sites")]
internal sealed class SiteV3 : CustomResource<SiteSpec<ColoredPage>, SiteStatus>;

internal sealed class SiteV1Spec
{
    public required string Login { get; set; }

    public int? Count { get; set; }
}

/// <summary>
/// An operator with two versions, both admission webhooks and a watched Secret. The class of its pages tells its release.
/// </summary>
internal sealed class SiteOperator<TPage>(IKubeApi kube, IKubeCache cache)
    : IKubeReconciler<Site<TPage>>, IKubeDeletionValidator<Site<TPage>>, IKubeMutator<Site<TPage>>
    where TPage : Page
{
    public static void Add(IServiceCollection services) => services
        .AddKubeController<Site<TPage>, SiteOperator<TPage>>(static c => c.WatchReferenced<V1Secret>(static site => [site.Spec.Secret]))
        .AddKubeValidator<Site<TPage>, SiteOperator<TPage>>()
        .AddKubeMutator<Site<TPage>, SiteOperator<TPage>>()
        .AddKubeConversion<SiteV1, Site<TPage>>(
            static old => new() { Spec = new(old.Spec.Login, old.Spec.Count ?? 1), Status = old.Status },
            static site => new() { Spec = new() { Login = site.Spec.Secret, Count = site.Spec.Replicas }, Status = site.Status })
        .ConfigureKubeOperator(static o => (o.Name, o.InstallDefinitions, o.StrictSchemas) = ("sites", true, true));

    public async Task<ReconcileResult> ReconcileAsync(Site<TPage> site, CancellationToken cancellation)
    {
        V1Secret? secret = cache.Find<V1Secret>(site.Namespace(), site.Spec.Secret);
        string password = System.Text.Encoding.UTF8.GetString(secret?.Data["password"] ?? []);
        List<V1Condition> conditions = (site.Status?.Conditions).With(site, "Ready", secret is not null, "SecretRead");
        await kube.PatchStatusAsync(site, s => s.Status = new(site.Spec.Replicas, password, conditions), cancellation);
        return ReconcileResult.Done;
    }

    public Task<string?> ValidateAsync(Admission<Site<TPage>> request, CancellationToken cancellation)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(request.Resource.Spec.Replicas);
        return Task.FromResult(request.Resource.Spec.Replicas < request.Old?.Spec.Replicas ? "a site never shrinks" : null);
    }

    public Task<string?> ValidateDeletionAsync(Admission<Site<TPage>> request, CancellationToken cancellation) =>
        Task.FromResult(request.Resource.Spec.Pages is null ? null : "the site has pages");

    public Task MutateAsync(Admission<Site<TPage>> request, CancellationToken cancellation)
    {
        SiteSpec<TPage> spec = request.Resource.Spec;
        request.Resource.Spec = spec with { Pages = spec.Pages?.ConvertAll(static page => page with { Title = page.Title ?? page.Name }) };
        return Task.CompletedTask;
    }
}
