using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client.Models;
using Kapell.Machinery;

namespace Kapell.Client.Webhooks;

/// <summary>Keeps the webhooks' CAs in a Secret that all replicas share, and tells the API server about them.</summary>
internal sealed class WebhookRegistrar(KubeClient client, WebhookManifests manifests)
{
    private const string SecretType = "kapell.io/webhook-authorities";
    private readonly string _namespace = client.Config.Namespace;
    private readonly Dictionary<string, string> _owners = []; // the UID of each stage's ClusterRole
    private readonly RequestOptions _writing = new() { FieldManager = manifests.Secret };

    /// <summary>The name that the API server expects in the certificate.</summary>
    public string ServerName => manifests.Host ?? $"{manifests.Operator}.{_namespace}.svc";

    private ObjectKey Secret => new(_namespace, manifests.Secret);

    /// <inheritdoc cref="WebhookManifests.Check"/>
    public void Check() => manifests.Check(_namespace);

    /// <summary>Returns the stored CAs, after renewing them if that is due. Of two replicas that do so at once, one conflicts.</summary>
    public async Task<List<string>> RenewAsync(DateTimeOffset now, CancellationToken cancellation)
    {
        KubeObject secret = await ReadOrCreateAsync(cancellation).ConfigureAwait(false);
        if (secret.Root.Text("type") != SecretType)
        {
            throw new InvalidOperationException($"the Secret {Secret} is not this operator's; delete it, or rename the operator");
        }

        JsonElement data = secret.Root.Get("data");
        string text = data.Has("authorities") ? Encoding.UTF8.GetString(data.Get("authorities").GetBytesFromBase64()) : "";
        string[] stored = text.Split(',', StringSplitOptions.RemoveEmptyEntries);
        List<string> renewed = Authorities.Renew(stored, now);
        if (!renewed.SequenceEqual(stored))
        {
            JsonObject patch = new()
            {
                ["metadata"] = new JsonObject { ["resourceVersion"] = secret.ResourceVersion },
                ["data"] = new JsonObject { ["authorities"] = Base64(string.Join(',', renewed)) },
            };
            await client.PatchAsync(Resources.Secrets, Secret, PatchKind.Merge, patch, _writing, cancellation).ConfigureAwait(false);
        }

        return renewed;
    }

    public async Task RegisterAsync(List<string> authorities, CancellationToken cancellation)
    {
        string bundle = Base64(Authorities.Bundle(authorities));
        ObjectKey key = new("", manifests.ConfigurationName(_namespace));
        foreach (string stage in manifests.Stages)
        {
            JsonObject configuration = manifests.Configuration(stage, _namespace, bundle);

            // The change shows an older replica that the configuration is in use; see StaleWebhooks.
            configuration.ObjectOrNew("metadata").ObjectOrNew("annotations")["kapell.io/renewal"] = Guid.NewGuid().ToString();
            await SetOwnerAsync(configuration, stage, cancellation).ConfigureAwait(false);
            RequestOptions forced = _writing with { Force = true };
            await client.PatchAsync(WebhookStages.ResourceOf(stage), key, PatchKind.Apply, configuration, forced, cancellation)
                .ConfigureAwait(false);
        }

        foreach (string definition in manifests.Converted)
        {
            await RegisterConversionAsync(new ObjectKey("", definition), bundle, cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>Returns why the API server does not call the admission webhooks, or null.</summary>
    public async Task<string?> ProbeAsync(CancellationToken cancellation)
    {
        foreach (string stage in manifests.Stages)
        {
            JsonObject patch = new() { ["metadata"] = new JsonObject { ["labels"] = manifests.ProbeLabel(stage) } };
            try
            {
                await client.PatchAsync(Resources.Secrets, Secret, PatchKind.Merge, patch, _writing with { DryRun = true }, cancellation)
                    .ConfigureAwait(false);
                return $"the API server does not call the webhooks to {stage} yet";
            }
            catch (StatusException e)
            {
                if (!e.Message.Contains(WebhookEndpoint.ProbeAnswer, StringComparison.Ordinal))
                {
                    return e.Message;
                }
            }
        }

        return null;
    }

    private static string Base64(string text) => Convert.ToBase64String(Encoding.UTF8.GetBytes(text));

    /// <summary>Makes the configuration end with the manifests; see <see cref="WebhookStages.RoleSuffix"/>.</summary>
    private async Task SetOwnerAsync(JsonObject configuration, string stage, CancellationToken cancellation)
    {
        ObjectKey key = new("", manifests.Operator + WebhookStages.RoleSuffix(stage, _namespace));
        try
        {
            _owners[stage] = (await client.GetAsync(WebhookStages.Roles, key, cancellation).ConfigureAwait(false)).Uid;
        }
        catch (StatusException e) when (e.Code is 403 or 404)
        {
            // Handwritten and earlier manifests lack the role. A pruned one stays the owner, or a last replica would undo the removal.
        }

        if (_owners.TryGetValue(stage, out string? uid))
        {
            configuration.ObjectOrNew("metadata")["ownerReferences"] = new JsonArray(new JsonObject
            {
                ["apiVersion"] = WebhookStages.Roles.ApiVersion,
                ["kind"] = "ClusterRole",
                ["name"] = key.Name,
                ["uid"] = uid,
            });
        }
    }

    private async Task RegisterConversionAsync(ObjectKey key, string bundle, CancellationToken cancellation)
    {
        KubeObject definition = await client.GetAsync(DefinitionInstaller.Resource, key, cancellation).ConfigureAwait(false);
        JsonObject? current = definition.ToNode().Object("spec", "conversion", "webhook", "clientConfig");
        JsonObject? service = current.Object("service");
        if (current is null
            || (service is not null && (service.Text("namespace"), service.Text("name")) != (_namespace, manifests.Operator)))
        {
            throw new InvalidOperationException(
                $"the definition {key.Name} does not name this operator for conversions; apply its manifests, or set InstallDefinitions");
        }

        JsonObject wanted = manifests.ClientConfig(_namespace, WebhookManifests.ConvertPath);
        wanted["caBundle"] = bundle;
        wanted[wanted.Has("url") ? "service" : "url"] = null;
        if (current.Text("caBundle") != bundle || current.Text("url") != wanted.Text("url"))
        {
            JsonObject patch = [];
            patch.ObjectOrNew("spec").ObjectOrNew("conversion").ObjectOrNew("webhook")["clientConfig"] = wanted;
            await client.PatchAsync(DefinitionInstaller.Resource, key, PatchKind.Merge, patch, _writing, cancellation)
                .ConfigureAwait(false);
        }
    }

    private async Task<KubeObject> ReadOrCreateAsync(CancellationToken cancellation)
    {
        try
        {
            return await client.GetAsync(Resources.Secrets, Secret, cancellation).ConfigureAwait(false);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // An apply needs a right only on this name. It has no data, so that it cannot replace the CA of another replica.
            JsonObject empty = Manifests.Object("v1", "Secret", Secret.Namespace, Secret.Name);
            empty["type"] = SecretType;
            return await client.PatchAsync(Resources.Secrets, Secret, PatchKind.Apply, empty, _writing, cancellation).ConfigureAwait(false);
        }
    }
}
