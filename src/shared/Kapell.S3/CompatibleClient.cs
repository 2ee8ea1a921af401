using Amazon.Runtime;
using Amazon.Runtime.Internal;
using Amazon.S3;

namespace Kapell.S3;

/// <summary>Leaves out the query parameter <c>x-id</c>. S3 ignores it, but Google's and several other servers refuse it.</summary>
internal sealed class CompatibleClient(AWSCredentials credentials, AmazonS3Config config) : AmazonS3Client(credentials, config)
{
    protected override void CustomizeRuntimePipeline(RuntimePipeline pipeline)
    {
        base.CustomizeRuntimePipeline(pipeline);
        pipeline.AddHandlerAfter<Marshaller>(new WithoutOperationId());
    }

    private sealed class WithoutOperationId : PipelineHandler
    {
        public override Task<T> InvokeAsync<T>(IExecutionContext executionContext)
        {
            executionContext.RequestContext.Request.SubResources.Remove("x-id");
            return base.InvokeAsync<T>(executionContext);
        }
    }
}
