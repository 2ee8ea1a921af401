namespace Kapell.Kubelet.Model;

/// <summary>Parses the parts of an image reference that the kubelet needs.</summary>
internal static class ImageName
{
    /// <summary>The tag, <c>latest</c> when there is neither tag nor digest, empty for a digest alone.</summary>
    public static string TagOf(string image)
    {
        int digest = image.IndexOf('@', StringComparison.Ordinal);
        string name = digest < 0 ? image : image[..digest];
        int colon = name.LastIndexOf(':');
        bool hasTag = colon > name.LastIndexOf('/');
        return hasTag ? name[(colon + 1)..] : digest < 0 ? "latest" : "";
    }

    /// <summary>The full name without tag and digest: <c>nginx</c> is <c>docker.io/library/nginx</c>.</summary>
    public static string Repository(string image)
    {
        string name = image.Split('@')[0];
        int colon = name.LastIndexOf(':');
        name = colon > name.LastIndexOf('/') ? name[..colon] : name;
        string first = name.Split('/')[0];
        bool hasHost = first.Length < name.Length && (first.AsSpan().IndexOfAny('.', ':') >= 0 || first == "localhost");
        return hasHost ? name : first.Length < name.Length ? "docker.io/" + name : "docker.io/library/" + name;
    }

    /// <summary>Appends <c>:latest</c> to an image reference that has neither tag nor digest.</summary>
    public static string WithDefaultTag(string image) =>
        image.Contains('@', StringComparison.Ordinal) || image.LastIndexOf(':') > image.LastIndexOf('/') ? image : image + ":latest";
}
