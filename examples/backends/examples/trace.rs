//! Distributed tracing across two gRPC services, which shows where the time of one request went.
//!
//! A customer buys a lamp from the shop, which calls the warehouse. Every request names the span of
//! its caller in the `traceparent` header, so all spans form one trace, even if each service runs on
//! another machine. The program prints that trace as a tree.
//!
//! `cargo run -p backends --example trace`

use std::collections::HashMap;
use std::error::Error;
use std::time::Duration;

use backends::shop::shop_client::ShopClient;
use backends::shop::shop_server::{self, ShopServer};
use backends::shop::warehouse_client::WarehouseClient;
use backends::shop::warehouse_server::{self, WarehouseServer};
use backends::shop::{Item, Parcel};
use opentelemetry::propagation::TextMapPropagator as _;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{InMemorySpanExporter, SdkTracerProvider, SpanData};
use tokio::time::{sleep, timeout};
use tonic::codegen::http;
use tonic::transport::server::{Router, TcpIncoming};
use tonic::transport::{Channel, Endpoint, Server};
use tonic::{Request, Response, Status};
use tracing::level_filters::LevelFilter;
use tracing::{Instrument as _, Span, info_span};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;
use tracing_subscriber::{layer::SubscriberExt as _, util::SubscriberInitExt as _};

const HEADER: &str = "traceparent";
/// The customer records one span, the shop two and the warehouse three.
const SPANS: usize = 6;

/// On the client, adds the current span to the headers of a request.
fn inject_span(mut request: Request<()>) -> Result<Request<()>, Status> {
    let mut headers = HashMap::new();
    TraceContextPropagator::new().inject_context(&Span::current().context(), &mut headers);
    if let Some(value) = headers.get(HEADER) {
        let value = value.parse().map_err(|_| Status::internal("invalid `traceparent` header"))?;
        request.metadata_mut().insert(HEADER, value);
    }
    Ok(request)
}

/// On the server, creates the span for a request as a child of the span in its headers.
fn child_span(request: &http::Request<()>) -> Span {
    let mut headers = HashMap::new();
    if let Some(value) = request.headers().get(HEADER).and_then(|value| value.to_str().ok()) {
        headers.insert(HEADER.to_owned(), value.to_owned());
    }
    let parent = TraceContextPropagator::new().extract(&headers);

    let span = info_span!("answer", otel.name = request.uri().path());
    // This fails if the span is not being recorded, and then it needs no parent.
    let _ = span.set_parent(parent);
    span
}

struct Warehouse;

#[tonic::async_trait]
impl warehouse_server::Warehouse for Warehouse {
    #[expect(clippy::disallowed_methods, reason = "the sleeps simulate work")]
    async fn pack(&self, item: Request<Item>) -> Result<Response<Parcel>, Status> {
        sleep(Duration::from_millis(20)).instrument(info_span!("find it")).await;
        sleep(Duration::from_millis(100)).instrument(info_span!("wrap it")).await;
        Ok(Response::new(Parcel { text: format!("a parcel with a {}", item.into_inner().name) }))
    }
}

struct Shop {
    warehouse: Channel,
}

#[tonic::async_trait]
impl shop_server::Shop for Shop {
    async fn buy(&self, item: Request<Item>) -> Result<Response<Parcel>, Status> {
        let mut warehouse = WarehouseClient::with_interceptor(self.warehouse.clone(), inject_span);
        warehouse.pack(item.into_inner()).instrument(info_span!("ask the warehouse")).await
    }
}

/// Starts a server on a free port, and returns a channel to it.
fn start_server(
    add_service: impl FnOnce(&mut Server) -> Router,
) -> Result<Channel, Box<dyn Error>> {
    let incoming = TcpIncoming::bind("127.0.0.1:0".parse()?)?;
    let address = format!("http://{}", incoming.local_addr()?);
    let router = add_service(&mut Server::builder().trace_fn(child_span));
    tokio::spawn(router.serve_with_incoming(incoming));
    Ok(Endpoint::new(address)?.connect_lazy())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    // In production, use the exporter of `opentelemetry-otlp` to send the spans to Jaeger or Tempo.
    let exporter = InMemorySpanExporter::default();
    let provider = SdkTracerProvider::builder().with_simple_exporter(exporter.clone()).build();
    let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("shop"));
    tracing_subscriber::registry().with(LevelFilter::INFO).with(layer).init();

    let warehouse = start_server(|server| server.add_service(WarehouseServer::new(Warehouse)))?;
    let shop = start_server(|server| server.add_service(ShopServer::new(Shop { warehouse })))?;
    let mut shop = ShopClient::with_interceptor(shop, inject_span);

    let lamp = Item { name: "lamp".into() };
    let parcel = shop.buy(lamp).instrument(info_span!("buy a lamp")).await?.into_inner();
    println!("{}", parcel.text);

    // A service ends its span only after it has sent its response, so some may still be open.
    let all_spans_finished = async {
        while exporter.get_finished_spans().is_ok_and(|spans| spans.len() < SPANS) {
            tokio::task::yield_now().await;
        }
    };
    timeout(Duration::from_secs(10), all_spans_finished).await?;

    let mut spans = exporter.get_finished_spans()?;
    spans.sort_by_key(|span| span.start_time);
    let depths: Vec<_> = spans.iter().map(|span| depth_of(span, &spans)).collect();
    for (span, depth) in spans.iter().zip(&depths) {
        let millis = span.end_time.duration_since(span.start_time)?.as_millis();
        println!("{millis:>4} ms {:width$}{}", "", span.name, width = 2 * depth);
    }
    assert_eq!(depths, [1, 2, 3, 4, 5, 5], "all spans are in one trace");
    Ok(())
}

/// Returns 1 for a span that has no parent among `spans`, 2 for its children, and so on.
fn depth_of(span: &SpanData, spans: &[SpanData]) -> usize {
    let parent = spans.iter().find(|other| other.span_context.span_id() == span.parent_span_id);
    parent.map_or(1, |parent| depth_of(parent, spans) + 1)
}

#[test]
fn the_spans_of_both_services_form_one_trace() {
    main().unwrap();
}
