using System.Diagnostics.CodeAnalysis;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using k8s;
using k8s.Models;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace Kapell.Client.Models;

/// <summary>Registers typed controllers with a .NET host.</summary>
public static class KubeOperatorExtensions
{
    private const DynamicallyAccessedMemberTypes Constructors = DynamicallyAccessedMemberTypes.PublicConstructors;

    /// <summary>
    /// Runs a controller for the objects of a class while the host runs. Also registers <see cref="IKubeApi"/>, <see cref="IKubeEvents"/>
    /// and, unless there is one, a <see cref="KubeClient"/> for the cluster that <see cref="ClusterConfig.Find()"/> finds.
    /// </summary>
    /// <param name="workers">How many objects are reconciled at once.</param>
    /// <exception cref="ArgumentException">The class has no <see cref="KubernetesEntityAttribute"/>.</exception>
    [RequiresUnreferencedCode(ModelJson.NeedsReflection), RequiresDynamicCode(ModelJson.NeedsReflection)]
    public static IServiceCollection AddKubeController<T, [DynamicallyAccessedMembers(Constructors)] TReconciler>(
        this IServiceCollection services, int workers = 1)
        where T : class, IKubernetesObject<V1ObjectMeta>
        where TReconciler : class, IKubeReconciler<T> => Add<T, TReconciler>(services, ModelJson.Reflected(), workers);

    /// <summary>Runs a controller without reflection, for trimmed and Native AOT programs.</summary>
    /// <param name="json">The metadata of the class. Its context must also have all other classes that the reconciler uses.</param>
    /// <param name="workers">How many objects are reconciled at once.</param>
    public static IServiceCollection AddKubeController<T, [DynamicallyAccessedMembers(Constructors)] TReconciler>(
        this IServiceCollection services, JsonTypeInfo<T> json, int workers = 1)
        where T : class, IKubernetesObject<V1ObjectMeta>
        where TReconciler : class, IKubeReconciler<T>
    {
        ArgumentNullException.ThrowIfNull(json);
        return Add<T, TReconciler>(services, ModelJson.Generated(json.Options), workers);
    }

    /// <summary>Changes the settings that all controllers share, such as <see cref="KubeOperatorOptions.LeaderElection"/>.</summary>
    public static IServiceCollection ConfigureKubeOperator(this IServiceCollection services, Action<KubeOperatorOptions> configure) =>
        services.Configure(configure);

    /// <summary>
    /// Adds a health check that passes if the controllers' resources can be listed, and the controllers work or another replica leads.
    /// </summary>
    /// <param name="name">The check's name in health reports.</param>
    /// <param name="tags">Tags by which endpoints select checks.</param>
    /// <param name="timeout">How long the check may take. The default is 5 seconds.</param>
    public static IHealthChecksBuilder AddKubeOperator(this IHealthChecksBuilder checks, string name = "kube-operator",
        IEnumerable<string>? tags = null, TimeSpan? timeout = null)
    {
        ArgumentNullException.ThrowIfNull(checks);
        return checks.Add(new HealthCheckRegistration(name, static provider => provider.GetRequiredService<OperatorService>(), null, tags,
            timeout ?? TimeSpan.FromSeconds(5)));
    }

    /// <summary>
    /// Returns the operator's CustomResourceDefinitions, service account, roles and bindings as JSON for <c>kubectl apply</c>. Needs no
    /// cluster.
    /// </summary>
    /// <param name="ns">The namespace in which the operator's pods will run.</param>
    public static string GetKubeManifests(this IServiceProvider services, string ns)
    {
        ArgumentException.ThrowIfNullOrEmpty(ns);
        return Manifests.Of([.. services.GetServices<TypedController>()], OptionsOf(services), ns);
    }

    private static KubeOperatorOptions OptionsOf(IServiceProvider services) =>
        services.GetRequiredService<IOptions<KubeOperatorOptions>>().Value;

    private static IServiceCollection Add<T, [DynamicallyAccessedMembers(Constructors)] TReconciler>(IServiceCollection services,
        JsonSerializerOptions json, int workers)
        where T : class, IKubernetesObject<V1ObjectMeta>
        where TReconciler : class, IKubeReconciler<T>
    {
        ArgumentNullException.ThrowIfNull(services);
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(workers);
        if (!services.Any(static s => s.ServiceType == typeof(OperatorService)))
        {
            AddShared(services);
        }

        services.TryAddScoped<TReconciler>();
        services.TryAddEnumerable(ServiceDescriptor.Singleton<TypedController>(new TypedController<T, TReconciler>(json, workers)));
        return services;
    }

    private static void AddShared(IServiceCollection services)
    {
        services.AddLogging().AddOptions<KubeOperatorOptions>()
            .PostConfigure<IServiceProvider>(static (options, provider) =>
                options.Name = string.IsNullOrEmpty(options.Name) ? NameOf(provider.GetService<IHostEnvironment>()) : options.Name)
            .Validate(static o => o.Name.Length is > 0 and <= 63 && o.Name == AsName(o.Name),
                "the operator's Name must be 1 to 63 lower-case letters, digits and hyphens")
            .Validate(static o => o.LeaseDuration >= TimeSpan.FromSeconds(3), "the operator's LeaseDuration must be at least 3 seconds");
        services.TryAddSingleton(static provider =>
            new KubeClient(ClusterConfig.Find(), TimeProvider.System, provider.GetRequiredService<ILoggerFactory>()));
        services.TryAddSingleton<IKubeApi>(static provider => new TypedApi(provider.GetRequiredService<KubeClient>(),
            OptionsOf(provider).Name, new ModelJson([.. provider.GetServices<TypedController>().Select(static c => c.Json).Distinct()])));
        services.AddSingleton<OperatorService>();
        services.TryAddSingleton<IKubeEvents>(static provider => provider.GetRequiredService<OperatorService>());
        services.AddHostedService(static provider => provider.GetRequiredService<OperatorService>());
    }

    private static string NameOf(IHostEnvironment? host) => AsName(host?.ApplicationName ?? "");

    private static string AsName(string text) =>
        string.Concat(text.Select(static c => char.IsAsciiLetterOrDigit(c) ? char.ToLowerInvariant(c) : '-')).Trim('-');
}
