using System.Text.Json.Nodes;
using Kapell.Kinds.Pods;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.Resource;

/// <summary>The defaults and the validation of the taints of DRA devices, and of the tolerations of claims.</summary>
/// <remarks>Kubernetes: pkg/apis/resource/validation validateDeviceTaint, validateDeviceToleration</remarks>
internal static class DeviceTaints
{
    private static readonly string[] Effects = ["NoExecute", "NoSchedule", "None"];

    /// <summary>Sets timeAdded, from which the tolerationSeconds of claims count, unless the taint has it.</summary>
    public static void DefaultTime(JsonObject taint, DateTimeOffset now) => taint.DefaultText("timeAdded", KubeTime.Format(now));

    public static void DefaultTolerations(JsonObject holder)
    {
        foreach (JsonObject toleration in holder.Items("tolerations"))
        {
            toleration.DefaultText("operator", "Equal");
        }
    }

    public static void Taint(List<FieldError> errors, FieldPath path, JsonObject? taint)
    {
        Validating.Messages(errors, path.Child("key"), taint.Text("key"), Names.IsQualifiedName(taint.Text("key")));
        Validating.Optional(errors, path, taint, "value", Names.IsLabelValue);
        PodSpecValidation.Choice(errors, path.Child("effect"), taint.Text("effect"), Effects);
    }

    public static void Tolerations(List<FieldError> errors, FieldPath path, JsonObject holder) =>
        ListValidation.Objects(errors, path, holder, "tolerations", ListValidation.Unlimited, (toleration, at) =>
        {
            string value = toleration.Text("value"), comparison = toleration.Text("operator");
            if (toleration.Text("key") is { Length: > 0 } key)
            {
                Validating.Messages(errors, at.Child("key"), key, Names.IsQualifiedName(key));
            }

            PodSpecValidation.Choice(errors, at.Child("operator"), comparison, "Equal", "Exists");
            Validating.Messages(errors, at.Child("value"), value,
                comparison == "Exists" && value.Length > 0 ? ["must be empty for operator `Exists`"] : Names.IsLabelValue(value));
            if (toleration.Text("effect") is { Length: > 0 } effect)
            {
                Validating.OneOf(errors, at.Child("effect"), effect, Effects);
            }
        });
}
