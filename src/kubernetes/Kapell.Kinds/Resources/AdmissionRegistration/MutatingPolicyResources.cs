using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.AdmissionRegistration;

/// <summary>admissionregistration.k8s.io/v1: MutatingAdmissionPolicies and their bindings.</summary>
internal static class MutatingPolicyResources
{
    private const string Types = "io.k8s.api.admissionregistration.v1.";

    public static ResourceDefinition Policy { get; } = ApiVersions.StoredAsBeta(new()
    {
        Group = AdmissionResources.Group, Version = "v1", Kind = "MutatingAdmissionPolicy", Plural = "mutatingadmissionpolicies",
        Singular = "mutatingadmissionpolicy",
        Categories = ["api-extensions"], Namespaced = false, SchemaName = Types + "MutatingAdmissionPolicy",
        StorageKey = "mutatingadmissionpolicies",
        UnconditionalUpdate = false,
        Default = static o =>
        {
            o.ObjectOrNew("spec").Default("failurePolicy", "Fail");
            AdmissionResources.Matching(o.Object("spec", "matchConstraints"));
        },
        PrepareForCreate = static (o, _) => o.ObjectOrNew("metadata")["generation"] = 1L,
        PrepareForUpdate = static (updated, old, _) => Strategies.CountGeneration(updated, old, updated["spec"].SameAs(old["spec"])),
        Validate = PolicyValidation.MutatingPolicy,
        Columns = [Columns.Name, Columns.Number("Mutations", "How many changes the policy makes."),
            Columns.Text("ParamKind", "The kind of the policy's parameter resource."), Columns.Age],
        Row = static (o, now) =>
            [Columns.NameOf(o), (long)o.Get("spec").Items("mutations").Count(), AdmissionResources.KindOf(o.Get("spec", "paramKind")),
                HumanDuration.Age(o, now)],
    });

    public static ResourceDefinition Binding { get; } = ApiVersions.StoredAsBeta(AdmissionResources.Binding with
    {
        Kind = "MutatingAdmissionPolicyBinding", Plural = "mutatingadmissionpolicybindings",
        Singular = "mutatingadmissionpolicybinding",
        SchemaName = Types + "MutatingAdmissionPolicyBinding", StorageKey = "mutatingadmissionpolicybindings",
        Validate = PolicyValidation.MutatingBinding,
    });
}
