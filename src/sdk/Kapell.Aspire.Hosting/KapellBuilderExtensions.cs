using Aspire.Hosting;
using Aspire.Hosting.ApplicationModel;
using Kapell.Testing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;

namespace Kapell.Aspire.Hosting;

/// <summary>Adds a Kubernetes cluster or an etcd to an Aspire AppHost. Both run in the AppHost's process and need no container.</summary>
public static class KapellBuilderExtensions
{
    private static readonly TimeSpan HealthTimeout = TimeSpan.FromSeconds(10);

    /// <summary>Adds a Kubernetes cluster with simulated containers. Its logs and readiness are in the dashboard.</summary>
    /// <param name="name">The resource's name, and that of its connection string: the path of a kubeconfig.</param>
    /// <param name="options">Nodes, manifests and APIs. Relative paths of manifests begin at the AppHost's folder.</param>
    /// <exception cref="ArgumentException">The options set <see cref="TestClusterOptions.Logs"/>, which the dashboard takes.</exception>
    /// <exception cref="NotSupportedException">The AppHost runs to publish the application.</exception>
    public static IResourceBuilder<KapellResource> AddKapell(this IDistributedApplicationBuilder builder, [ResourceName] string name,
        TestClusterOptions? options = null)
    {
        options ??= new TestClusterOptions();
        if (options.Logs is not null)
        {
            throw new ArgumentException("the cluster's logs go to the dashboard; leave Logs unset", nameof(options));
        }

        string[] manifests = [.. options.Manifests.Select(m => Path.GetFullPath(m, builder.AppHostDirectory))];
        return Add(builder, new KapellResource(name, options with { Manifests = manifests }), "Kubernetes", "Cloud");
    }

    /// <summary>Adds an etcd of one member, empty at each run. Its log and health are in the dashboard.</summary>
    /// <param name="name">The resource's name, and that of the connection string for <c>AddEtcdClient</c>.</param>
    /// <exception cref="NotSupportedException">The AppHost runs to publish the application.</exception>
    public static IResourceBuilder<EtcdResource> AddEtcd(this IDistributedApplicationBuilder builder, [ResourceName] string name) =>
        Add(builder, new EtcdResource(name), "etcd", "Database");

    /// <summary>
    /// Gives a project or program the cluster: as its connection string, and in the variable <c>KUBECONFIG</c>, where Kubernetes clients
    /// and <c>kubectl</c> look.
    /// </summary>
    public static IResourceBuilder<T> WithKubeconfig<T>(this IResourceBuilder<T> builder, IResourceBuilder<KapellResource> cluster)
        where T : IResourceWithEnvironment =>
        builder.WithReference(cluster).WithEnvironment("KUBECONFIG", cluster.Resource.ConnectionStringExpression);

    private static IResourceBuilder<T> Add<T>(IDistributedApplicationBuilder builder, T resource, string type, string icon)
        where T : InProcessResource
    {
        if (builder.ExecutionContext.IsPublishMode)
        {
            throw new NotSupportedException($"{resource.Name} runs inside the AppHost and cannot be published; when "
                + $"builder.ExecutionContext.IsPublishMode is true, use builder.AddConnectionString(\"{resource.Name}\") instead");
        }

        string check = resource.Name + "_check";
        ResourceRunner Runner(IServiceProvider services) => services.GetRequiredKeyedService<ResourceRunner>(resource.Name);
        builder.Services.AddKeyedSingleton(resource.Name, (_, _) => new ResourceRunner(resource));
        builder.Services.AddSingleton<IHostedService>(Runner);
        builder.Services.AddHealthChecks().Add(new HealthCheckRegistration(check, Runner, null, null, HealthTimeout));
        return builder.AddResource(resource)
            .WithInitialState(new CustomResourceSnapshot
            {
                ResourceType = type, State = KnownResourceStates.NotStarted, CreationTimeStamp = DateTime.UtcNow,
                Properties = [new(CustomResourceKnownProperties.Source, "Kapell, in the AppHost")],
            })
            .WithIconName(icon)
            .WithHealthCheck(check)
            .OnInitializeResource((_, start, cancellation) => Runner(start.Services).StartAsync(start, cancellation));
    }
}
