using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.Kinds.Resources.AdmissionRegistration;

/// <summary>admissionregistration.k8s.io/v1: admission webhook configurations, admission policies and their bindings.</summary>
internal static class AdmissionResources
{
    public const string Group = "admissionregistration.k8s.io";
    private const string Types = "io.k8s.api.admissionregistration.v1.";

    public static ResourceDefinition MutatingWebhooks { get; } = Webhooks("MutatingWebhookConfiguration", "mutatingwebhookconfigurations",
        mutating: true);

    public static ResourceDefinition ValidatingWebhooks { get; } = Webhooks("ValidatingWebhookConfiguration",
        "validatingwebhookconfigurations", mutating: false);

    public static ResourceDefinition Policy { get; } = new()
    {
        Group = Group, Version = "v1", Kind = "ValidatingAdmissionPolicy", Plural = "validatingadmissionpolicies",
        Singular = "validatingadmissionpolicy",
        Categories = ["api-extensions"], Namespaced = false, SchemaName = Types + "ValidatingAdmissionPolicy",
        StorageKey = "validatingadmissionpolicies",
        UnconditionalUpdate = false,
        Default = static o =>
        {
            JsonObject spec = o.ObjectOrNew("spec");
            spec.Default("failurePolicy", "Fail");
            Matching(spec.Object("matchConstraints"));
        },
        BeforeCreate = Strategies.CreateWithStatus(static () => []), PrepareForUpdate = Strategies.UpdateWithSpecAndStatus,
        Validate = PolicyValidation.Policy,
        Subresources = [Strategies.OnlyStatus($"{Group}/v1 ValidatingAdmissionPolicy", PolicyValidation.Status)],
        Columns =
        [
            Columns.Name, Columns.Number("Validations", "How many expressions the policy has."),
            Columns.Text("ParamKind", "The kind of the policy's parameter resource."), Columns.Age,
        ],
        Row = static (o, now) => [Columns.NameOf(o), (long)o.Get("spec").Items("validations").Count(), KindOf(o.Get("spec", "paramKind")),
            HumanDuration.Age(o, now)],
    };

    public static ResourceDefinition Binding { get; } = new()
    {
        Group = Group, Version = "v1", Kind = "ValidatingAdmissionPolicyBinding", Plural = "validatingadmissionpolicybindings",
        Singular = "validatingadmissionpolicybinding",
        Categories = ["api-extensions"], Namespaced = false, SchemaName = Types + "ValidatingAdmissionPolicyBinding",
        StorageKey = "validatingadmissionpolicybindings",
        UnconditionalUpdate = false,
        Default = static o => Matching(o.Object("spec", "matchResources")),
        PrepareForCreate = static (o, _) => o.ObjectOrNew("metadata")["generation"] = 1L,
        PrepareForUpdate = static (updated, old, _) => Strategies.CountGeneration(updated, old, updated["spec"].SameAs(old["spec"])),
        Validate = PolicyValidation.Binding,
        Columns = [Columns.Name, Columns.Text("PolicyName", "The policy that is bound."),
            Columns.Text("ParamRef", "The parameter resource that the binding selects."),
            Columns.Age],
        Row = static (o, now) => [Columns.NameOf(o), o.Get("spec").Text("policyName"),
            o.Get("spec", "paramRef").Text("name") is { Length: > 0 } name ? name : "<unset>", HumanDuration.Age(o, now)],
    };

    private static ResourceDefinition Webhooks(string kind, string plural, bool mutating) => new()
    {
        Group = Group, Version = "v1", Kind = kind, Plural = plural, Singular = kind.ToLowerInvariant(), Categories = ["api-extensions"],
        Namespaced = false,
        SchemaName = Types + kind, StorageKey = plural, Default = o => WebhookDefault(o, mutating),
        UnconditionalUpdate = false,
        PrepareForCreate = static (o, _) => o.ObjectOrNew("metadata")["generation"] = 1L,
        PrepareForUpdate = static (updated, old,
            _) => Strategies.CountGeneration(updated, old,
                updated["webhooks"].SameAs(old["webhooks"]) && !updated.Items("webhooks").Any(Respelled.Contains)),
        Validate = WebhookValidation.Validate,
        Columns = [Columns.Name, Columns.Number("Webhooks", "How many webhooks there are."), Columns.Age],
        Row = static (o, now) => [Columns.NameOf(o), (long)o.Items("webhooks").Count(), HumanDuration.Age(o, now)],
    };

    private static void WebhookDefault(JsonObject o, bool mutating)
    {
        foreach (JsonObject hook in o.Items("webhooks"))
        {
            hook.Default("failurePolicy", "Fail");
            hook.Default("timeoutSeconds", 10L);
            if (mutating)
            {
                hook.Default("reinvocationPolicy", "Never");
            }

            if (hook.Object("clientConfig", "service") is { } service)
            {
                service.Default("port", 443L);
            }

            Matching(hook);
            foreach (JsonObject rule in hook.Items("rules"))
            {
                rule.Default("scope", "*");
            }
        }
    }

    public static void Matching(JsonObject? match)
    {
        if (match is null)
        {
            return;
        }

        match.Default("matchPolicy", "Equivalent");
        match.ObjectOrNew("namespaceSelector");
        match.ObjectOrNew("objectSelector");
        foreach (JsonObject rule in match.Items("resourceRules").Concat(match.Items("excludeResourceRules")))
        {
            rule.Default("scope", "*");
        }
    }

    public static string KindOf(JsonElement kind) =>
        kind.Text("kind").Length == 0 ? "<unset>" : $"{kind.Text("apiVersion")}/{kind.Text("kind")}";
}
