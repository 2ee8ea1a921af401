using System.Diagnostics.CodeAnalysis;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using k8s;
using k8s.Models;
using Kapell.Client.Operators;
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
        where TReconciler : class, IKubeReconciler<T> => Add<T, TReconciler>(services, ModelJson.Reflected(), c => c.WithWorkers(workers));

    /// <summary>Runs a controller without reflection, for trimmed and Native AOT programs.</summary>
    /// <param name="json">The metadata of the class. Its context must also have all other classes that the reconciler uses.</param>
    /// <param name="workers">How many objects are reconciled at once.</param>
    public static IServiceCollection AddKubeController<T, [DynamicallyAccessedMembers(Constructors)] TReconciler>(
        this IServiceCollection services, JsonTypeInfo<T> json, int workers = 1)
        where T : class, IKubernetesObject<V1ObjectMeta>
        where TReconciler : class, IKubeReconciler<T>
    {
        ArgumentNullException.ThrowIfNull(json);
        return Add<T, TReconciler>(services, ModelJson.Generated(json.Options), c => c.WithWorkers(workers));
    }

    /// <summary>Runs a controller with further watches, filters or indexes.</summary>
    [RequiresUnreferencedCode(ModelJson.NeedsReflection), RequiresDynamicCode(ModelJson.NeedsReflection)]
    public static IServiceCollection AddKubeController<T, [DynamicallyAccessedMembers(Constructors)] TReconciler>(
        this IServiceCollection services, Action<KubeControllerBuilder<T>> configure)
        where T : class, IKubernetesObject<V1ObjectMeta>
        where TReconciler : class, IKubeReconciler<T> => Add<T, TReconciler>(services, ModelJson.Reflected(), configure);

    /// <summary>Runs a controller with further watches, filters or indexes, without reflection.</summary>
    /// <param name="json">The metadata of the class. Its context must also have all other classes that the controller uses.</param>
    public static IServiceCollection AddKubeController<T, [DynamicallyAccessedMembers(Constructors)] TReconciler>(
        this IServiceCollection services, JsonTypeInfo<T> json, Action<KubeControllerBuilder<T>> configure)
        where T : class, IKubernetesObject<V1ObjectMeta>
        where TReconciler : class, IKubeReconciler<T>
    {
        ArgumentNullException.ThrowIfNull(json);
        return Add<T, TReconciler>(services, ModelJson.Generated(json.Options), configure);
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
        Manifests manifests = services.GetRequiredService<Manifests>();
        return Manifests.List([.. manifests.DefinitionsFor(ns), .. manifests.Rights(ns)]);
    }

    /// <summary>
    /// Returns all that runs the operator as a pod: also its Deployment, and the Service of its webhooks. With
    /// <see cref="KubeOperatorOptions.InstallDefinitions"/> the definitions are left out, so that applying an older release loses no field.
    /// </summary>
    /// <param name="ns">The namespace in which the operator's pods will run.</param>
    public static string GetKubeManifests(this IServiceProvider services, string ns, string image)
    {
        ArgumentException.ThrowIfNullOrEmpty(ns);
        ArgumentException.ThrowIfNullOrEmpty(image);
        Manifests manifests = services.GetRequiredService<Manifests>();
        return Manifests.List([.. manifests.Prerequisites(ns), .. manifests.Workload(ns, image)]);
    }

    /// <summary>Registers the services that all controllers and webhooks share, and makes the options' classes known to them.</summary>
    internal static void AddOperator(IServiceCollection services, JsonSerializerOptions json)
    {
        ArgumentNullException.ThrowIfNull(services);
        if (!services.Any(static s => s.ServiceType == typeof(OperatorService)))
        {
            AddShared(services);
        }

        services.AddSingleton(new JsonSource(json));
    }

    private static ModelJson JsonOf(IServiceProvider services) =>
        new([.. services.GetServices<JsonSource>().Select(static source => source.Options).Distinct()]);

    private static KubeOperatorOptions OptionsOf(IServiceProvider services) =>
        services.GetRequiredService<IOptions<KubeOperatorOptions>>().Value;

    private static IServiceCollection Add<T, [DynamicallyAccessedMembers(Constructors)] TReconciler>(IServiceCollection services,
        JsonSerializerOptions json, Action<KubeControllerBuilder<T>> configure)
        where T : class, IKubernetesObject<V1ObjectMeta>
        where TReconciler : class, IKubeReconciler<T>
    {
        ArgumentNullException.ThrowIfNull(configure);
        KubeControllerBuilder<T> plan = new();
        configure(plan);
        AddOperator(services, json);
        services.TryAddScoped<TReconciler>();
        services.TryAddEnumerable(ServiceDescriptor.Singleton<TypedController>(new TypedController<T, TReconciler>(json, plan)));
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
            OptionsOf(provider).Name, JsonOf(provider))
        {
            Default = new DefaultNamespace(OptionsOf(provider), provider.GetRequiredService<ILogger<IKubeApi>>()),
            Log = provider.GetRequiredService<ILogger<IKubeApi>>(),
        });
        services.TryAddSingleton<IKubeCache>(static provider => new TypedCache(JsonOf(provider)));
        services.AddSingleton<Manifests>().AddSingleton<OperatorService>();
        services.AddSingleton<IHostedOperator>(static provider => provider.GetRequiredService<OperatorService>());
        services.TryAddSingleton<IKubeTrigger>(static provider => provider.GetRequiredService<OperatorService>());
        services.TryAddSingleton<IKubeEvents>(static provider => provider.GetRequiredService<OperatorService>());
        services.AddHostedService(static provider => provider.GetRequiredService<OperatorService>());
    }

    private static string NameOf(IHostEnvironment? host) => AsName(host?.ApplicationName ?? "");

    private static string AsName(string text) =>
        string.Concat(text.Select(static c => char.IsAsciiLetterOrDigit(c) ? char.ToLowerInvariant(c) : '-')).Trim('-');

    private sealed record JsonSource(JsonSerializerOptions Options);
}
