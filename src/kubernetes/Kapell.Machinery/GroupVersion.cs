namespace Kapell.Machinery;

/// <summary>Group, version and kind of an object. The core group is the empty string.</summary>
public readonly record struct GroupVersionKind(string Group, string Version, string Kind)
{
    /// <summary>The <c>apiVersion</c> of the objects: <c>v1</c> or <c>apps/v1</c>.</summary>
    public string ApiVersion => Group.Length == 0 ? Version : Group + "/" + Version;

    /// <summary>The group and kind, without the version.</summary>
    public GroupKind GroupKind => new(Group, Kind);

    /// <summary>Builds the value from an object's apiVersion and kind. Never fails: malformed input simply matches no known kind.</summary>
    public static GroupVersionKind Of(string apiVersion, string kind)
    {
        int slash = apiVersion.IndexOf('/', StringComparison.Ordinal);
        return slash < 0 ? new GroupVersionKind("", apiVersion, kind)
            : new GroupVersionKind(apiVersion[..slash], apiVersion[(slash + 1)..], kind);
    }

    /// <summary>The text <c>apps/v1, Kind=Deployment</c>.</summary>
    public override string ToString() => $"{ApiVersion}, Kind={Kind}";
}

/// <summary>Group and kind, as <c>Status</c> details name them.</summary>
public readonly record struct GroupKind(string Group, string Kind)
{
    /// <summary>Upstream's text: <c>Pod</c> or <c>Deployment.apps</c>.</summary>
    public override string ToString() => Group.Length == 0 ? Kind : Kind + "." + Group;
}

/// <summary>Group, version and plural name of a resource, as they appear in a URL. The core group is the empty string.</summary>
public readonly record struct GroupVersionResource(string Group, string Version, string Resource)
{
    /// <summary>The <c>apiVersion</c> of the resource's objects: <c>v1</c> or <c>apps/v1</c>.</summary>
    public string ApiVersion => Group.Length == 0 ? Version : Group + "/" + Version;

    /// <summary>The group and plural name, without the version.</summary>
    public GroupResource GroupResource => new(Group, Resource);

    /// <summary>The URL path prefix of the group version: <c>/api/v1</c> or <c>/apis/apps/v1</c>.</summary>
    public string BasePath => Group.Length == 0 ? "/api/" + Version : "/apis/" + Group + "/" + Version;

    /// <summary>The text <c>apps/v1, Resource=deployments</c>.</summary>
    public override string ToString() => $"{ApiVersion}, Resource={Resource}";
}

/// <summary>The API group and plural name of a resource, without a version.</summary>
public readonly record struct GroupResource(string Group, string Resource)
{
    /// <summary>Upstream's text: <c>pods</c> or <c>deployments.apps</c>.</summary>
    public override string ToString() => Group.Length == 0 ? Resource : Resource + "." + Group;
}

/// <summary>The namespace (empty for cluster-scoped objects) and name of an object.</summary>
public readonly record struct ObjectKey(string Namespace, string Name)
{
    /// <summary>The text <c>namespace/name</c>, or only the name.</summary>
    public override string ToString() => Namespace.Length == 0 ? Name : Namespace + "/" + Name;
}
