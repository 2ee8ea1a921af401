using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Admission;

/// <summary>Builds admission errors that name the object as upstream does.</summary>
/// <remarks>Kubernetes: apiserver/pkg/admission/errors.go extractResourceName</remarks>
internal static class AdmissionErrors
{
    public static StatusException Forbidden(AdmissionRequest request, string why) =>
        new(Status.Forbidden(request.Resource, NameOf(request), why));

    public static string NameOf(AdmissionRequest request)
    {
        if (request.Name.Length > 0)
        {
            return request.Name;
        }

        string name = request.Object.Object("metadata").Text("name");
        string generate = request.Object.Object("metadata").Text("generateName");
        return name.Length > 0 ? name : generate.Length > 0 ? generate : "Unknown";
    }

    /// <summary>True if the request is for a pod itself, not for one of its subresources.</summary>
    public static bool IsPod(AdmissionRequest request) =>
        request.Definition is { Group: "", Plural: "pods" } && request.Subresource.Length == 0;

    public static bool Is(AdmissionRequest request, string group, string plural) =>
        request.Definition.Group == group && request.Definition.Plural == plural;
}
