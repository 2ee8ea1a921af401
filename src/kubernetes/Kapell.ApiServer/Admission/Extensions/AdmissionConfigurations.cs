using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.Kinds.Resources.AdmissionRegistration;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission.Extensions;

/// <summary>Webhook configurations, or policies with their bindings, from one source and ordered by name.</summary>
/// <param name="Bindings">The bindings, which can bind only policies of the same set.</param>
internal sealed record ConfigurationSet(IReadOnlyList<KubeObject> Items, IReadOnlyList<KubeObject> Bindings)
{
    public static ConfigurationSet Empty { get; } = new([], []);

    public static ConfigurationSet Of(IEnumerable<KubeObject> items, IEnumerable<KubeObject> bindings) => new(
        [.. items.OrderBy(static o => o.Name, StringComparer.Ordinal)], [.. bindings.OrderBy(static o => o.Name, StringComparer.Ordinal)]);
}

/// <summary>
/// The configurations of one webhook or policy plugin: those from manifest files, then those from the API. Reads take no lock, and
/// <see cref="MayApplyTo"/> allocates nothing, so a plugin without configurations adds no work to a write.
/// </summary>
internal sealed class AdmissionConfigurations
{
    private readonly ManifestFolder? _folder;

    // Serializes the rebuilds of _stored, which the tasks of two mirrors trigger.
    private readonly Lock _rebuilding = new();
    private volatile ConfigurationSet _stored = ConfigurationSet.Empty;

    /// <param name="folder">Null if the plugin has no manifest files.</param>
    /// <param name="items">Null if the plugin is disabled.</param>
    /// <param name="bindings">Null for webhooks.</param>
    public AdmissionConfigurations(ManifestFolder? folder, ObjectMirror? items, ObjectMirror? bindings)
    {
        _folder = folder;
        items?.Listen(_ => Rebuild(), _ => Rebuild());
        bindings?.Listen(_ => Rebuild(), _ => Rebuild());

        void Rebuild()
        {
            lock (_rebuilding)
            {
                _stored = ConfigurationSet.Of(items?.All ?? [], bindings?.All ?? []);
            }
        }
    }

    private ConfigurationSet FromFiles => _folder?.Current ?? ConfigurationSet.Empty;

    public bool MayApplyTo(AdmissionRequest request) => FromFiles.Items.Count > 0 || StoredFor(request).Items.Count > 0;

    public ConfigurationSet[] For(AdmissionRequest request) => [FromFiles, StoredFor(request)];

    // Stored configurations never apply to the configuration objects themselves, so that a broken one can always be removed.
    private ConfigurationSet StoredFor(AdmissionRequest request) =>
        request.Definition.Group == AdmissionResources.Group ? ConfigurationSet.Empty : _stored;
}
